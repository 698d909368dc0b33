import AdminDefinitions
import WebUI

extension ConsolePage {
    /// The effective settings, their origins, and the differences between nodes.
    static let settings = ConsolePage(
        "settings",
        Text("Settings", "Einstellungen", "设置"),
        icon: .settings,
        isAllowed: { $0.can(\.settingsShow) },
        render: { c in SettingsPage(c: c, report: try c.run(\.settingsShow)).html }
    )
}

private struct SettingsPage {
    let c: ConsoleContext
    let report: SettingsResponse

    var html: HTML {
        let node = report.reportedBy
        let subtitle = c.t(
            "The values in effect on node \(node). To change one, edit the configuration file (usually /etc/warbler/warbler.yaml) and restart the node. Repeat this on every node, one at a time, unless the setting is specific to one node. The command “warbler config default” describes each setting. Secrets are hidden.",
            "Die Werte, die auf dem Knoten \(node) gelten. Bearbeiten Sie zum Ändern die Konfigurationsdatei (meist /etc/warbler/warbler.yaml) und starten Sie den Knoten neu. Wiederholen Sie das nacheinander auf jedem Knoten, sofern die Einstellung nicht nur einen Knoten betrifft. Der Befehl „warbler config default“ beschreibt jede Einstellung. Geheimnisse sind ausgeblendet.",
            "节点 \(node) 上当前生效的值。如需更改，请编辑配置文件（通常为 /etc/warbler/warbler.yaml）并重启节点。除非该设置仅针对单个节点，否则请在每个节点上逐一重复此操作。命令“warbler config default”会列出并说明每项设置。机密内容已隐藏。"
        )
        let header = c.header(c.t("Settings", "Einstellungen", "设置"), subtitle)
        return "\(header)\(comparison)<div class=\"card settings\">\(filter)\(list)</div>"
    }

    private var comparison: HTML {
        let conflicts = report.settings.filter { $0.shared && !$0.differences.isEmpty }
        guard conflicts.isEmpty else {
            let title = c.t(
                "These settings should be the same on all nodes, but they differ.",
                "Diese Einstellungen sollten auf allen Knoten gleich sein, weichen aber ab.",
                "这些设置应在所有节点上保持一致，但目前存在差异。"
            )
            let names = conflicts.map { c.link($0.name, c.url("settings", ["q": $0.name])) }
            return c.notice(.warning, title, c.buttons(names))
        }
        guard report.unreportedNodes.isEmpty else {
            let names = report.unreportedNodes.joined(separator: ", ")
            let title = c.t(
                "The settings of these nodes are unknown: \(names).",
                "Die Einstellungen dieser Knoten sind unbekannt: \(names).",
                "以下节点的设置未知：\(names)。"
            )
            return c.notice(.warning, title)
        }
        let title = c.t(
            "The nodes agree on all settings that must be the same.",
            "Die Knoten stimmen in allen Einstellungen überein, die gleich sein müssen.",
            "所有必须一致的设置在各节点上均相同。"
        )
        return c.notice(.good, title)
    }

    /// The selected view. A search covers all settings unless the user narrows it.
    private var view: String { c["show"] ?? (c["q"] == nil ? "changed" : "all") }

    private var filter: HTML {
        let views: [(value: String, label: String)] = [
            (
                "changed",
                c.t(
                    "Changed or different between nodes",
                    "Geändert oder je Knoten verschieden",
                    "已更改或节点间不同"
                )
            ),
            ("different", c.t("Different between nodes", "Je Knoten verschieden", "节点间不同")),
            ("all", c.t("All settings", "Alle Einstellungen", "全部设置")),
        ]
        return c.filterForm([
            c.textField("q", c.t("Name contains", "Name enthält", "名称包含"), type: "search"),
            c.selectField("show", c.t("Show", "Anzeigen", "显示"), views, selected: view),
        ])
    }

    private var list: HTML {
        let (search, view) = (Array((c["q"] ?? "").lowercased().utf8), view)
        let shown = report.settings.filter { setting in
            let name = Array(setting.name.utf8)
            guard name.indices.contains(where: { name[$0...].starts(with: search) }) else {
                return false
            }
            return view == "all" || !setting.differences.isEmpty
                || (view == "changed" && setting.origin != "default")
        }
        let headings = [
            c.t("Setting", "Einstellung", "设置项"), c.t("Value", "Wert", "值"),
            c.t("Origin", "Herkunft", "来源"), c.t("Other nodes", "Andere Knoten", "其他节点"),
        ]
        let rows = shown.map { setting -> [HTML] in
            [c.code(setting.name), c.code(setting.value), origin(of: setting), others(setting)]
        }
        let none = c.empty(
            c.t("No matching settings", "Keine passenden Einstellungen", "没有匹配的设置"),
            c.t(
                "Change the search, or show all settings.",
                "Ändern Sie die Suche, oder zeigen Sie alle Einstellungen an.",
                "请更改搜索条件，或显示全部设置。"
            )
        )
        let (count, total) = (shown.count, report.settings.count)
        let summary = c.t(
            "\(count) of \(total) settings",
            "\(count) von \(total) Einstellungen",
            "\(count) 项，共 \(total) 项"
        )
        return "\(c.table(headings, rows, empty: none))\(c.pager(summary, next: nil))"
    }

    private func origin(of setting: SettingsResponse.Setting) -> HTML {
        switch setting.origin {
        case "default": c.badge(c.t("Default", "Standard", "默认"))
        case "file": c.badge(c.t("File", "Datei", "配置文件"), .information)
        case "environment": c.badge(c.t("Environment", "Umgebung", "环境变量"), .information)
        default: c.badge(c.t("Command line", "Befehlszeile", "命令行"), .information)
        }
    }

    private func others(_ setting: SettingsResponse.Setting) -> HTML {
        guard !setting.differences.isEmpty else { return c.hint(c.t("Same", "Gleich", "相同")) }
        let warning: HTML =
            setting.shared
            ? c.badge(c.t("Should match", "Sollte gleich sein", "应保持一致"), .warning) : ""
        let values = setting.differences.map { other -> HTML in
            "<p>\(other.node): \(c.code(other.value))</p>"
        }
        return "\(warning)\(HTML(joining: values))"
    }
}
