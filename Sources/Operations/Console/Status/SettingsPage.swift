import Configuration
import AdminProtocol
import Localization
import WebUI

extension ConsolePage {
    /// The effective settings, their origins, and the differences between nodes.
    static let settings = ConsolePage(
        "settings",
        Text("Settings"),
        guide: "Configure#change-the-configuration",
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
            "The values in effect on node \(node). To change one, edit the configuration file (usually /etc/warbler/warbler.yaml) and restart the node. Repeat this on every node, one at a time, unless the setting is specific to one node. The command “warbler config default” describes each setting. Secrets are hidden."
        )
        let header = c.header(c.t("Settings"), subtitle)
        return "\(header)\(comparison)<div class=\"card settings\">\(filter)\(list)</div>"
    }

    private var comparison: HTML {
        let conflicts = report.settings.filter { $0.shared && !$0.differences.isEmpty }
        guard conflicts.isEmpty else {
            let title = c.t("These settings should be the same on all nodes, but they differ.")
            let names = conflicts.map { c.link($0.name, c.url("settings", ["q": $0.name])) }
            return c.notice(.warning, title, c.buttons(names))
        }
        guard report.unreportedNodes.isEmpty else {
            let names = report.unreportedNodes.joined(separator: ", ")
            let title = c.t("The settings of these nodes are unknown: \(names).")
            return c.notice(.warning, title)
        }
        let title = c.t("The nodes agree on all settings that must be the same.")
        return c.notice(.good, title)
    }

    /// The selected view. A search covers all settings unless the user narrows it.
    private var view: String { c["show"] ?? (c["q"] == nil ? "changed" : "all") }

    private var filter: HTML {
        let views: [(value: String, label: String)] = [
            (
                "changed",
                c.t("Changed or different between nodes")
            ),
            ("different", c.t("Different between nodes")),
            ("all", c.t("All settings")),
        ]
        return c.filterForm([
            c.textField("q", c.t("Name contains"), type: "search"),
            c.selectField("show", c.t("Show"), views, selected: view),
        ])
    }

    private var list: HTML {
        let (search, view) = (Array((c["q"] ?? "").lowercased().utf8), view)
        let defaults = Configuration().displayedSettings
        let shown = report.settings.filter { setting in
            let name = Array(setting.name.utf8)
            guard name.indices.contains(where: { name[$0...].starts(with: search) }) else {
                return false
            }
            return view == "all" || !setting.differences.isEmpty
                || (view == "changed" && setting.origin != "default"
                    && setting.value != defaults[setting.name])
        }
        let headings = [
            c.t("Setting"), c.t("Value"),
            c.t("Origin"), c.t("Other nodes"),
        ]
        let rows = shown.map { setting -> [HTML] in
            var name = c.code(setting.name)
            if let text = ConfigurationSchema.settings[setting.name]?.documentation {
                name = "<details><summary>\(name)</summary>\(c.message(text))</details>"
            }
            return [name, c.code(setting.value), origin(of: setting), others(setting)]
        }
        let none = c.empty(
            c.t("No matching settings"),
            c.t("Change the search, or show all settings.")
        )
        let (count, total) = (shown.count, report.settings.count)
        let summary = c.t("\(count) of \(total) settings")
        return "\(c.table(headings, rows, empty: none))\(c.pager(summary, next: nil))"
    }

    private func origin(of setting: SettingsResponse.Setting) -> HTML {
        switch setting.origin {
        case "default": c.badge(c.t("Default"))
        case "policy": c.badge(c.t("Policy"), .information)
        case "file": c.badge(c.t("File"), .information)
        case "environment": c.badge(c.t("Environment"), .information)
        case "restore": c.badge(c.t("Kept from the backup"), .information)
        default: c.badge(c.t("Command line"), .information)
        }
    }

    private func others(_ setting: SettingsResponse.Setting) -> HTML {
        guard !setting.differences.isEmpty else { return c.hint(c.t("Same")) }
        let warning: HTML =
            setting.shared
            ? c.badge(c.t("Should match"), .warning) : ""
        let values = setting.differences.map { other -> HTML in
            "<p>\(other.node): \(c.code(other.value))</p>"
        }
        return "\(warning)\(HTML(joining: values))"
    }
}
