import AdminDefinitions
import AdminProtocol
import ArgumentParser
import Platform

/// The `warbler status` command.
struct StatusCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "status",
        abstract: "Show the health of a node, its cluster and its backups.",
        discussion: """
            The summary shows the node's health, version and uptime, the cluster's quorum, disk \
            usage, the state of each backup, and security warnings. A node is "degraded" if it \
            serves requests although other nodes, partitions or media files are unavailable. The \
            command also works during startup and without a quorum.

            With --json, the output also includes connection counts, key epochs, the effective \
            security policy and all partitions. The command exits with status 0 whenever the node \
            responds, even if the node is not healthy.
            """
    )

    @Flag(
        help: """
            Also list the partitions, into which the data is divided. Each row shows whether this \
            node is the leader, the Raft term (election number), and the indexes of the last log \
            entries that are stored here, committed (stored by a quorum) and applied to the state \
            store.
            """
    )
    var partitions = false
    @OptionGroup var node: NodeOptions

    func run() throws {
        let status = try node.call(\.status)
        guard !node.json else { return node.show(status) }
        node.show(StatusSummary(status: status).fields)
        if partitions, let table = status["partitions"] { Terminal.show("\n" + Report.text(table)) }
    }
}

/// A short summary of the result of the `status` command.
///
/// A node that is still starting reports only some sections. The summary omits the others.
private struct StatusSummary {
    let status: AdminValue

    var fields: AdminValue {
        let uptime = status["uptime_seconds"]?.integer
        let sections: [(label: String, lines: [String?])] = [
            ("Health", [health]),
            ("Next step", [status["hint"]?.string]),
            ("Version", [status["version"]?.string]),
            ("Server name", [status["server_name"]?.string]),
            ("Node", [status["cluster"]?["node"]?.string]),
            ("Uptime", [uptime.map { Report.duration(milliseconds: $0 * 1_000) }]),
            ("Cluster", [status["cluster"].map(cluster)]),
            ("Partitions", [status["cluster"].map(partitions)]),
            ("Disk", [status["disk"].map(disk)]),
            ("Backup", status["backup"].map(backups) ?? []),
            ("Restore drill", (status["backup"]?["drills"]?.array ?? []).map(drill)),
            ("LDAP", [status["ldap"]?.string]),
            ("Security", [status["security"].map(security)]),
            ("Warning", warnings.map(\.string)),
        ]
        return .object(
            sections.flatMap { label, lines in
                lines.compactMap { $0 }.map { AdminValue.Member(label, .string($0)) }
            }
        )
    }

    private var warnings: [AdminValue] { status["security"]?["warnings"]?.array ?? [] }

    private var health: String {
        guard status["ready"]?.bool == true else {
            let reasons = (status["reasons"]?.array ?? []).compactMap(\.string).map(describe)
            return "not ready: " + reasons.joined(separator: "; ")
        }
        var problems: [String] = []
        let down = status.count("cluster", "nodes") - status.count("cluster", "nodes_up")
        if down > 0 { problems.append("\(counted(down, "node")) down") }
        if let cluster = status["cluster"],
            let available = cluster["partitions_available"]?.integer,
            available < cluster.count("partitions")
        {
            let lost = cluster.count("partitions") - available
            problems.append("\(counted(lost, "partition")) without a quorum")
        }
        for fault in status["unavailable_partitions"]?.array ?? [] {
            problems.append(
                "partition \(fault.text("partition")) unavailable on this node [\(fault.text("code"))]"
            )
        }
        let lostFiles = status.count("media", "lost")
        if lostFiles > 0 { problems.append("\(counted(lostFiles, "media file")) lost") }
        return problems.isEmpty ? "healthy" : "degraded: " + problems.joined(separator: "; ")
    }

    private func describe(reason: String) -> String {
        switch reason {
        case "replaying":
            "replaying the log (entries remaining: \(status.count("replay", "entries_remaining")))"
        case "no_quorum": "no quorum"
        case "storage_failure": "storage failure"
        case "out_of_space": "the disk is nearly full"
        case "draining": "shutting down"
        default: reason
        }
    }

    private func cluster(_ cluster: AdminValue) -> String {
        let nodes = cluster.count("nodes")
        guard nodes != 1 else { return "single node, no failover" }
        let up = "\(cluster.count("nodes_up")) of \(nodes) nodes up"
        guard let available = cluster["partitions_available"]?.integer else {
            return up + ", quorum unknown"
        }
        guard available == cluster.count("partitions") else { return up + ", quorum lost" }
        let failures = counted(cluster.count("failure_tolerance"), "more node failure")
        return up + ", quorum available, tolerates \(failures)"
    }

    private func partitions(_ cluster: AdminValue) -> String {
        let total = cluster.count("partitions")
        let available = cluster["partitions_available"]?.integer.map {
            "\($0) of \(total) available"
        }
        return (available ?? "\(total), availability unknown")
            + ", \(cluster.count("partitions_led")) led by this node"
    }

    private func disk(_ disk: AdminValue) -> String {
        let log = status.count("log", "disk_bytes")
        let state = status.count("state", "disk_bytes")
        let media = status.count("media", "bytes")
        return "\(Report.size(log + state + media)) used (log \(Report.size(log)), "
            + "state store \(Report.size(state)), media \(Report.size(media))), "
            + "\(Report.size(disk.count("free_bytes"))) free"
    }

    private func backups(_ backup: AdminValue) -> [String] {
        guard let targets = backup["targets"]?.array else {
            return ["unknown: \(backup.text("error"))"]
        }
        guard !targets.isEmpty else {
            return ["not configured; to start one, run `warbler backup start TARGET`"]
        }
        return targets.map { target in
            let name = target.text("target")
            if let error = target["error"]?.string { return "\(name): failing: \(error)" }
            guard let until = target.time("restorable_until") else {
                return "\(name): the first backup is in progress"
            }
            let state = target["healthy"]?.bool == true ? "healthy" : "lagging"
            let lag = Report.duration(milliseconds: target.count("lag_seconds") * 1_000)
            return "\(name): \(state), lag \(lag), restorable until \(until)"
        }
    }

    private func drill(_ drill: AdminValue) -> String {
        let result = drill.time("last_drill_at").map {
            "\(drill.text("result")), last run at \($0)"
        }
        return "\(drill.text("target")): \(result ?? "not run yet")"
    }

    private func security(_ policy: AdminValue) -> String {
        "MFA required for: \(policy.text("mfa_required_for")); "
            + "registration: \(policy.text("registration")); "
            + counted(Int64(warnings.count), "warning")
    }

    private func counted(_ count: Int64, _ noun: String) -> String {
        "\(count) \(noun)\(count == 1 ? "" : "s")"
    }
}

extension AdminValue {
    /// Returns the integer at a path of field names, or 0 if it is absent.
    fileprivate func count(_ path: String...) -> Int64 {
        path.reduce(self) { $0[$1] ?? .null }.integer ?? 0
    }

    fileprivate func text(_ name: String) -> String { self[name]?.string ?? "unknown" }

    /// Returns a formatted time, from a field that contains milliseconds since the epoch.
    fileprivate func time(_ name: String) -> String? {
        self[name]?.integer.map { Report.time(milliseconds: $0) }
    }
}
