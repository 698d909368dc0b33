import AdminProtocol
import ClusterReports
import Localization
import MatrixModel
import WebUI

extension ConsolePage {
    /// The nodes by region, their resource usage, and the latency between them.
    static let cluster = ConsolePage(
        "cluster",
        Text("Cluster"),
        guide: "Nodes",
        icon: .cluster,
        isLive: true,
        isAllowed: { $0.can(\.clusterStatus) },
        render: { c in
            ClusterPage(c: c, status: try c.run(\.clusterStatus, ClusterStatusRequest(quick: true)))
                .html
        }
    )
}

/// The parts that the Overview and Cluster pages share.
extension ConsoleContext {
    func nodesTile(_ status: ClusterStatusResponse) -> HTML {
        let (total, up) = (status.members.count, status.members.count { $0.up })
        let note =
            up == total
            ? t("All nodes respond")
            : t("\(total - up) down")
        return stat(
            t("Nodes running"),
            t("\(up) of \(total)"),
            note,
            tone: up == total ? .good : .bad
        )
    }

    func toleranceTile(_ status: ClusterStatusResponse) -> HTML {
        let label = t("Failures tolerated")
        guard let count = status.failureTolerance.integer else {
            return stat(label, t("Unknown"))
        }
        let note =
            if count > 0 {
                t("Nodes that may fail safely")
            } else if status.hasQuorum == false {
                t("Quorum lost")
            } else if status.members.count == 1 {
                t("High availability needs three nodes")
            } else {
                t("Another node failure stops the chat")
            }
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
                "Some rooms and accounts are unavailable, because too few of their nodes are reachable."
            )
            : t(
                "Node \(names) is down, but the chat is still available.",
                plural: "Nodes \(names) are down, but the chat is still available.",
                count: down.count
            )
        let place = t("On \(names), run:")
        let start: HTML = "<p>\(place)</p>\(command("sudo systemctl start warbler"))"
        // Other advice concerns nodes that may still be running.
        let steps: HTML = status.nextStep.hasPrefix("Start node") ? start : ""
        return notice(.bad, text, "<p>\(message(status.nextStep))</p>\(steps)")
    }

    /// Returns a warning if a cluster of several nodes needs every node that is running.
    func toleranceWarning(_ status: ClusterStatusResponse) -> HTML {
        guard status.members.count > 1, status.failureTolerance.integer == 0,
            status.regions == nil || status.hasQuorum != false
        else { return "" }
        let title = t("The cluster cannot tolerate another node failure.")
        let text = t(
            "Stopping a running node can stop the chat. Before you drain or remove a running node, start the nodes that are down or add a node."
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
        let subtitle = c.t("As seen from node \(status.reportedBy).")
        let tiles = [
            c.nodesTile(status), c.toleranceTile(status), c.versionTile(status), placementTile,
        ]
        let advice: HTML =
            status.nextStep == "none"
            ? ""
            : c.notice(
                .information,
                c.t("Next step"),
                "<p>\(c.message(status.nextStep))</p>"
            )
        let legend = c.t(
            "Rooms and accounts are divided into partitions, and one node leads the writes of each. The counts include the server’s internal partitions. Lag is the number of changes that a node has not yet received."
        )
        let tables = regions.map { nodeTable(of: $0, isNamed: regions != [nil]) }
        // The container always exists, so that a live update keeps the focus in the tables.
        let body: HTML = "<div>\(c.toleranceWarning(status))</div>\(HTML(joining: tables))"
        let nodes = c.card(c.t("Nodes"), legend, body)
        return """
            \(c.header(c.t("Cluster"), subtitle))
            <div id="health">\(c.clusterProblem(status) ?? advice)</div>\(c.stats(tiles))
            <div id="upgrade">\(c.upgradeCard(status.upgrade))</div>
            <div id="regions">\(c.regionCards(status.regions ?? []))</div>
            \(nodes)\(resourcesCard)\(c.slow("media-store", c.mediaStoreCard))
            \(c.columns([latencyCard, addNodeCard]))
            """
    }

    private var placementTile: HTML {
        let label = c.t("Survival goal")
        guard let placement = status.placement, let goal = placement.survive else {
            let note = c.t("No goal for regions is set")
            return c.stat(label, "–", note)
        }
        let note =
            goal != "region"
            ? c.t("Survive the loss of one zone", context: "cluster")
            : c.t("Survive the loss of one region", context: "cluster")
        return placement.goalMet == true
            ? c.stat(label, c.t("Met"), note, tone: .good)
            : c.stat(label, c.t("Not met"), note, tone: .warning)
    }

    // MARK: Nodes

    private func nodeTable(of region: String?, isNamed: Bool) -> HTML {
        let headings = [
            c.t("Node"), c.t("Status"),
            c.t("Version"), c.t("Partitions led"),
            c.t("Lag"), c.t("Disk"),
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
            region.map { c.t("Region: \($0)") }
            ?? c.t("No region")
        let heading: HTML = isNamed ? "<h3>\(name)</h3>" : ""
        let columns = c.can(\.clusterDrain) && status.members.count > 1 ? headings + [""] : headings
        return "<div class=\"nodes\">\(heading)\(c.table(columns, rows))</div>"
    }

    private func state(of node: NodeResponse) -> HTML {
        guard node.up else { return c.badge(c.t("Down"), .bad) }
        let problem = c.hint(node.degraded.map { label(ofProblem: $0) } ?? "")
        if node.state == "draining" {
            let progress = node.leaderCount == 0 ? c.t("Drained") : c.t("Draining")
            return "\(c.badge(progress, .warning))\(problem)"
        }
        guard node.degraded != nil else { return c.badge(c.t("Running"), .good) }
        return "\(c.badge(c.t("Degraded"), .warning))\(problem)"
    }

    private func label(ofProblem name: String) -> String {
        switch Degradation.named(name) {
        case .outOfSpace: c.t("Disk nearly full")
        case .faultyReplica: c.t("Partition unavailable")
        case .staleData: c.t("Stale data")
        case .slowNetwork: c.t("Slow network")
        case .stalledProcess: c.t("Stalled process")
        case .slowDisk: c.t("Slow disk")
        case .failingService: c.t("Service unavailable")
        case .failingDirectory: c.t("Directory unavailable")
        case nil: name
        }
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
        let age = node.up ? "" : c.t("Last known values")
        return """
            \(c.t("\(used)% used"))\
            <svg class="meter \(tone.rawValue)" aria-hidden="true"><rect width="\(String(used))%" height="100%"/></svg>\
            \(c.hint(c.t("\(size) free")))\(c.hint(age))
            """
    }

    private func actions(for node: NodeResponse) -> HTML {
        let drain =
            node.state == "draining"
            ? c.button(.undrainNode, ["name": node.name], label: c.t("Resume"))
            : c.button(.drainNode, ["name": node.name], label: c.t("Drain"))
        let label = c.t("Remove")
        return "\(node.up ? drain : "")\(c.button(.removeNode, ["name": node.name], label: label))"
    }

    // MARK: Other cards

    private var resourcesCard: HTML {
        let headings = [
            c.t("Node"), c.t("CPU"), c.t("Memory"), c.t("Disk latency"), c.t("Storage growth"),
            c.t("Uptime"),
        ]
        let unknown = c.t("Unknown")
        let rows = status.members.map { node -> [HTML] in
            let values: [String?] = [
                node.cpuPercent.map { "\(c.decimal($0))%" },
                node.memoryBytes.map { c.bytes($0) },
                node.diskLatencyMs.map { "\(c.decimal(max($0, 0.1))) ms" },
                node.storageGrowthBytesPerDay.map { growth($0) },
                node.uptimeSeconds.map { c.duration(min($0, Int64.max / 1_000) * 1_000) },
            ]
            let name: HTML = "<span class=\"long\"><strong>\(node.name)</strong></span>"
            return [name] + values.map { value -> HTML in "\(value ?? unknown)" }
        }
        let legend = c.t(
            "CPU and memory refer to the Warbler process, and 100% is one core. Storage growth appears after several hours."
        )
        let table: HTML = "<div class=\"nodes\" id=\"resources\">\(c.table(headings, rows))</div>"
        return c.card(c.t("Resources"), legend, table)
    }

    private func growth(_ bytesPerDay: Int64) -> String {
        let size = (bytesPerDay < 0 ? "−" : "+") + c.bytes(Int64(clamping: bytesPerDay.magnitude))
        return c.t("\(size) per day")
    }

    private var latencyCard: HTML {
        let title = c.t("Latency between nodes")
        let names = status.members.map(\.name)
        guard names.count > 1 else {
            let text = c.t("There is only one node")
            return c.card(title, c.empty(text, icon: .cluster))
        }
        let head = names.map { name -> HTML in "<th scope=\"col\">\(name)</th>" }
        let rows = names.map { from -> HTML in
            let links = (status.latency ?? []).filter { $0.from == from }
            let cells = names.map { to -> HTML in
                guard from != to else { return "<td>–</td>" }
                guard let link = links.first(where: { $0.to == to }) else {
                    return "<td class=\"warn\">\(c.t("No data"))</td>"
                }
                return "<td class=\"info\">\(c.number(link.roundTripMs)) ms</td>"
            }
            return "<tr><th scope=\"row\">\(from)</th>\(HTML(joining: cells))</tr>"
        }
        return c.card(
            title,
            c.t("Round-trip time."),
            """
            <div class="scroll" tabindex="0" role="group" aria-label="\(title)"><table class="matrix"><thead><tr>\
            <th scope="col">\(c.t("From / to"))</th>\(HTML(joining: head))</tr></thead>\
            <tbody>\(HTML(joining: rows))</tbody></table></div>
            """
        )
    }

    private var addNodeCard: HTML {
        let reason = c.t(
            "A new node receives all encryption keys, so only root can add one. Run this command on a running node:"
        )
        let next = c.t("It prints the command to run on the new machine.")
        return c.card(
            c.t("Add a node"),
            "<p>\(reason)</p>\(c.command("sudo warbler cluster add NAME"))\(c.hint(next))"
        )
    }
}
