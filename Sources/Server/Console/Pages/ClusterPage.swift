import AdminDefinitions
import AdminProtocol
import WebUI

extension ConsolePage {
    /// The nodes by region, and the latency between them.
    static let cluster = ConsolePage(
        "cluster",
        Text("Cluster", "Cluster", "集群"),
        icon: .cluster,
        isLive: true,
        isAllowed: { $0.can(\.clusterStatus) },
        render: { c in
            ClusterPage(c: c, status: try c.run(\.clusterStatus, ClusterStatusRequest(quick: true)))
                .html
        }
    )
}

extension ClusterStatusResponse {
    /// The nodes that have not been removed.
    var members: [NodeResponse] { nodes.filter { $0.state != "removed" } }
}

/// The parts that the Overview and Cluster pages share.
extension ConsoleContext {
    func nodesTile(_ status: ClusterStatusResponse) -> HTML {
        let (total, up) = (status.members.count, status.members.count { $0.up })
        let note =
            up == total
            ? t("All nodes respond", "Alle Knoten antworten", "所有节点均有响应")
            : t("\(total - up) down", "\(total - up) ausgefallen", "\(total - up) 个离线")
        return stat(
            t("Nodes running", "Laufende Knoten", "运行中的节点"),
            t("\(up) of \(total)", "\(up) von \(total)", "\(up) / \(total)"),
            note,
            tone: up == total ? .good : .bad
        )
    }

    func toleranceTile(_ status: ClusterStatusResponse) -> HTML {
        let label = t("Failures tolerated", "Verkraftbare Ausfälle", "可容忍的故障数")
        guard let count = status.failureTolerance.integer else {
            return stat(label, t("Unknown", "Unbekannt", "未知"))
        }
        let note =
            count == 0
            ? t(
                "Another node failure stops the chat",
                "Ein weiterer Ausfall stoppt den Chat",
                "再有节点故障将导致服务中断"
            )
            : t(
                "Nodes that may fail safely",
                "Knoten, die ohne Störung ausfallen dürfen",
                "不影响服务的故障节点数"
            )
        return stat(label, number(count), note, tone: count == 0 ? .warning : .good)
    }

    /// Returns a notice if nodes are down or data is unavailable.
    func clusterProblem(_ status: ClusterStatusResponse) -> HTML? {
        let down = status.members.filter { !$0.up }.map(\.name)
        guard !down.isEmpty || status.hasQuorum == false else { return nil }
        let names = down.joined(separator: ", ")
        let text =
            status.hasQuorum == false
            ? t(
                "Some rooms and accounts are unavailable, because too few of their nodes are running.",
                "Einige Räume und Konten sind nicht verfügbar, weil zu wenige ihrer Knoten laufen.",
                "运行中的节点过少，部分房间和账户不可用。"
            )
            : t(
                "\(down.count == 1 ? "Node \(names) is" : "Nodes \(names) are") down, but the chat is still available.",
                "Knoten \(names) \(down.count == 1 ? "ist" : "sind") ausgefallen, aber der Chat ist weiter verfügbar.",
                "节点 \(names) 已离线，但聊天服务仍然可用。"
            )
        let place = t(
            "On \(names), run:",
            "Führen Sie auf \(names) aus:",
            "请在 \(names) 上执行："
        )
        let start: HTML = "<p>\(place)</p>\(command("sudo systemctl start warbler"))"
        // Other advice concerns nodes that may still be running.
        let steps: HTML = status.nextStep.hasPrefix("Start node") ? start : ""
        return notice(.bad, text, "<p>\(message(status.nextStep))</p>\(steps)")
    }

    /// Returns a warning if a cluster of several nodes needs every node that is running.
    func toleranceWarning(_ status: ClusterStatusResponse) -> HTML {
        guard status.members.count > 1, status.failureTolerance.integer == 0 else { return "" }
        let title = t(
            "The cluster cannot tolerate another node failure.",
            "Der Cluster verkraftet keinen weiteren Knotenausfall.",
            "集群无法再承受节点故障。"
        )
        let text = t(
            "Stopping a running node can stop the chat. Before you drain or remove a running node, start the nodes that are down or add a node.",
            "Das Anhalten eines laufenden Knotens kann den Chat stoppen. Starten Sie die ausgefallenen Knoten oder fügen Sie einen Knoten hinzu, bevor Sie einen laufenden Knoten entlasten oder entfernen.",
            "停止运行中的节点可能导致聊天服务中断。排空或移除运行中的节点之前，请先启动离线节点或添加节点。"
        )
        return notice(.warning, title, "<p>\(text)</p>")
    }
}

private struct ClusterPage {
    /// The shares of a disk, in percent, from which its meter changes its colour.
    private static let diskWarningPercent: Int64 = 80
    private static let diskFullPercent: Int64 = 90

    let c: ConsoleContext
    let status: ClusterStatusResponse

    var html: HTML {
        var regions: [String?] = []
        for node in status.members where !regions.contains(node.region) {
            regions.append(node.region)
        }
        let subtitle = c.t(
            "As seen from node \(status.reportedBy).",
            "Aus Sicht des Knotens \(status.reportedBy).",
            "以节点 \(status.reportedBy) 的视角显示。"
        )
        let tiles = [
            c.nodesTile(status), c.toleranceTile(status), c.versionTile(status), placementTile,
        ]
        let advice: HTML =
            status.nextStep == "none"
            ? ""
            : c.notice(
                .information,
                c.t("Next step", "Nächster Schritt", "下一步"),
                "<p>\(c.message(status.nextStep))</p>"
            )
        let legend = c.t(
            "Rooms and accounts are divided into partitions, and one node leads the writes of each. The counts include the server’s internal partitions. Lag is the number of changes that a node has not yet received.",
            "Räume und Konten sind auf Partitionen verteilt, und je ein Knoten führt die Schreibvorgänge einer Partition. Die Zahlen enthalten auch die internen Partitionen des Servers. Der Rückstand ist die Zahl der Änderungen, die ein Knoten noch nicht erhalten hat.",
            "房间和账户分布在多个分区中，每个分区由一个节点主导写入。分区数包含服务器的内部分区。滞后是节点尚未收到的变更数量。"
        )
        let tables = regions.map { nodeTable(of: $0, isNamed: regions != [nil]) }
        // The container always exists, so that a live update keeps the focus in the tables.
        let body: HTML = "<div>\(c.toleranceWarning(status))</div>\(HTML(joining: tables))"
        let nodes = c.card(c.t("Nodes", "Knoten", "节点"), legend, body)
        return """
            \(c.header(c.t("Cluster", "Cluster", "集群"), subtitle))
            <div id="health">\(c.clusterProblem(status) ?? advice)</div>\(c.stats(tiles))
            <div id="upgrade">\(c.upgradeCard(status.upgrade))</div>
            \(nodes)\(c.columns([latencyCard, addNodeCard]))
            """
    }

    private var placementTile: HTML {
        let label = c.t("Survival goal", "Ausfallschutz", "容灾目标")
        guard let placement = status.placement, let goal = placement.survive else {
            let note = c.t("No goal for regions is set", "Kein Ziel für Regionen", "未设置区域目标")
            return c.stat(label, "–", note)
        }
        let note =
            goal == "zone"
            ? c.t("Survive the loss of one zone", "Ausfall einer Zone überstehen", "承受一个可用区故障")
            : c.t("Survive the loss of one region", "Ausfall einer Region überstehen", "承受一个区域故障")
        return placement.goalMet == true
            ? c.stat(label, c.t("Met", "Erreicht", "已达到"), note, tone: .good)
            : c.stat(label, c.t("Not met", "Verfehlt", "未达到"), note, tone: .warning)
    }

    // MARK: Nodes

    private func nodeTable(of region: String?, isNamed: Bool) -> HTML {
        let headings = [
            c.t("Node", "Knoten", "节点"), c.t("Status", "Status", "状态"),
            c.t("Version", "Version", "版本"), c.t("Partitions led", "Geführte Partitionen", "主导分区数"),
            c.t("Lag", "Rückstand", "滞后"), c.t("Disk", "Festplatte", "磁盘"),
        ]
        let rows = status.members.filter { $0.region == region }.map { node -> [HTML] in
            let place = [node.zone, node.address].compactMap { $0 }.joined(separator: " · ")
            let lag = node.lagEntries.integer.flatMap { node.up ? c.number($0) : nil } ?? "–"
            return [
                "<span class=\"long\"><strong>\(node.name)</strong></span>\(c.hint(place))",
                state(of: node), "\(node.version ?? "–")", "\(c.number(node.leaderCount))",
                "\(lag)", disk(of: node), actions(for: node),
            ]
        }
        let name =
            region.map { c.t("Region: \($0)", "Region: \($0)", "区域：\($0)") }
            ?? c.t("No region", "Ohne Region", "无区域")
        let heading: HTML = isNamed ? "<h3>\(name)</h3>" : ""
        let columns = c.can(\.clusterDrain) && status.members.count > 1 ? headings + [""] : headings
        return "<div class=\"nodes\">\(heading)\(c.table(columns, rows))</div>"
    }

    private func state(of node: NodeResponse) -> HTML {
        guard node.up else { return c.badge(c.t("Down", "Ausgefallen", "离线"), .bad) }
        guard node.state == "draining" else {
            return c.badge(c.t("Running", "Läuft", "运行中"), .good)
        }
        return node.leaderCount == 0
            ? c.badge(c.t("Drained", "Entlastet", "已排空"), .warning)
            : c.badge(c.t("Draining", "Wird entlastet", "排空中"), .warning)
    }

    private func disk(of node: NodeResponse) -> HTML {
        guard let free = node.diskFreeBytes, let total = node.diskTotalBytes, total > 0 else {
            return "–"
        }
        let used = 100 - min(100, max(0, free) / max(1, total / 100))
        let tone: Tone =
            used >= Self.diskFullPercent
            ? .bad : used >= Self.diskWarningPercent ? .warning : .neutral
        let size = c.bytes(free)
        let age = node.up ? "" : c.t("Last known values", "Zuletzt bekannte Werte", "最后已知的数值")
        return """
            \(c.t("\(used)% used", "\(used) % belegt", "已用 \(used)%"))\
            <svg class="meter \(tone.rawValue)" aria-hidden="true"><rect width="\(String(used))%" height="100%"/></svg>\
            \(c.hint(c.t("\(size) free", "\(size) frei", "可用 \(size)")))\(c.hint(age))
            """
    }

    private func actions(for node: NodeResponse) -> HTML {
        let drain =
            node.state == "draining"
            ? c.button(.undrainNode, ["name": node.name], label: c.t("Resume", "Fortsetzen", "恢复"))
            : c.button(.drainNode, ["name": node.name], label: c.t("Drain", "Entlasten", "排空"))
        let label = c.t("Remove", "Entfernen", "移除")
        return "\(node.up ? drain : "")\(c.button(.removeNode, ["name": node.name], label: label))"
    }

    // MARK: Other cards

    private var latencyCard: HTML {
        let title = c.t("Latency between nodes", "Latenz zwischen Knoten", "节点间延迟")
        let names = status.members.map(\.name)
        guard names.count > 1 else {
            let text = c.t("There is only one node", "Es gibt nur einen Knoten", "只有一个节点")
            return c.card(title, c.empty(text, icon: .cluster))
        }
        let head = names.map { name -> HTML in "<th scope=\"col\">\(name)</th>" }
        let rows = names.map { from -> HTML in
            let links = (status.latency ?? []).filter { $0.from == from }
            let cells = names.map { to -> HTML in
                guard from != to else { return "<td>–</td>" }
                guard let link = links.first(where: { $0.to == to }) else {
                    return "<td class=\"warn\">\(c.t("No data", "Keine Daten", "无数据"))</td>"
                }
                return "<td class=\"info\">\(c.number(link.roundTripMs)) ms</td>"
            }
            return "<tr><th scope=\"row\">\(from)</th>\(HTML(joining: cells))</tr>"
        }
        return c.card(
            title,
            c.t("Round-trip time.", "Zeit für Hin- und Rückweg.", "往返时间。"),
            """
            <div class="scroll" tabindex="0" role="group" aria-label="\(title)"><table class="matrix"><thead><tr>\
            <th scope="col">\(c.t("From / to", "Von / nach", "从 / 到"))</th>\(HTML(joining: head))</tr></thead>\
            <tbody>\(HTML(joining: rows))</tbody></table></div>
            """
        )
    }

    private var addNodeCard: HTML {
        let reason = c.t(
            "A new node receives all encryption keys, so only root can add one. Run this command on a running node:",
            "Ein neuer Knoten erhält alle Schlüssel, daher kann nur root einen hinzufügen. Führen Sie auf einem laufenden Knoten aus:",
            "新节点会获得所有加密密钥，因此只有 root 可以添加。请在运行中的节点上执行："
        )
        let next = c.t(
            "It prints the command to run on the new machine.",
            "Die Ausgabe enthält den Befehl für den neuen Rechner.",
            "该命令会输出需要在新机器上执行的命令。"
        )
        return c.card(
            c.t("Add a node", "Knoten hinzufügen", "添加节点"),
            "<p>\(reason)</p>\(c.command("sudo warbler cluster add NAME"))\(c.hint(next))"
        )
    }
}
