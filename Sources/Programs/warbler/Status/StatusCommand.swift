import AdminProtocol
import ArgumentParser
import ClusterReports
import MatrixModel
import Platform

/// The `warbler status` command.
struct StatusCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "status",
        abstract: "Show the health of a node, its cluster and its backups.",
        discussion: """
            The summary shows the node's health, version and uptime, the cluster's quorum, disk \
            usage, the state of each backup, and security warnings. A node is "degraded" if it \
            serves requests while an alert fires, or while other nodes, partitions or media files \
            are unavailable. The command also works during startup and without a quorum.

            With --json, the output also includes connection counts, key epochs, the effective \
            security policy and all partitions. The command exits with status 0 whenever the node \
            responds, even if the node is not healthy. In scripts, use `warbler health`.
            """
    )

    @Flag(
        help: """
            Also list the partitions, into which the data is divided. Each row shows whether this \
            node is the leader, the Raft term (election number), and the indexes of the last log \
            entries that are stored here, committed (stored by a quorum), applied to the state \
            store, included in the Raft snapshot, and removed from the disk (compacted).
            """
    )
    var partitions = false
    @OptionGroup var node: NodeOptions

    func run() throws {
        let status = try node.call(\.status)
        guard !node.json else { return node.show(status) }
        node.show(StatusSummary(status: status).fields)
        if partitions, let table = status.node?.partitions {
            Terminal.show("\n" + Report.text(JSONValue(encoding: table)))
        }
    }
}

/// A short summary of the result of the `status` command.
///
/// A node that is still starting reports only some sections. The summary omits the others.
struct StatusSummary {
    let status: StatusResponse

    var fields: JSONValue {
        let node = status.node
        let sections: [(label: String, lines: [String?])] = [
            ("Health", [health]),
            ("Next step", [status.hint]),
            ("Problem", status.failedProbes ?? []),
            ("Paused", status.paused ?? []),
            ("Version", [node?.version]),
            ("Server name", [node?.serverName]),
            ("Node", [status.cluster?.node]),
            ("Uptime", [node.map { Report.duration(milliseconds: $0.uptimeSeconds * 1_000) }]),
            ("Cluster", [status.cluster.map(cluster)]),
            ("Partitions", [status.cluster.map(partitions)]),
            ("Placement", [status.cluster?.placement.map(placement)]),
            ("Disk", [node.map(disk)]),
            ("Media store", [status.mediaStore.map(mediaStore)]),
            ("Restoring files", [status.backup?.status?.restoringFiles.map(restoring)]),
            ("Backup", status.backup.map(backups) ?? []),
            ("Restore drill", (status.backup?.status?.drills ?? []).map(drill)),
            ("LDAP", [node?.ldap]),
            ("Security", [node.map { security($0.security) }]),
            ("Warning", node?.security.warnings ?? []),
        ]
        return .object(
            sections.flatMap { label, lines in
                lines.compactMap { $0 }.map { JSONValue.Member(label, .string($0)) }
            }
        )
    }

    var health: String {
        guard status.ready else {
            return "not ready: " + status.reasons.map(describe).joined(separator: "; ")
        }
        var problems = status.splitBrain == true ? ["split brain"] : []
        problems += (status.problems ?? []).filter { $0 != Degradation.faultyReplica.name }.map(
            describe
        )
        if let cluster = status.cluster {
            problems += (cluster.degradedPeers ?? []).map { "node \($0) degraded" }
            let down = cluster.nodes - cluster.nodesUp
            if down > 0 { problems.append("\(counted(down, "node")) down") }
            let lost = cluster.partitions - (cluster.partitionsAvailable ?? cluster.partitions)
            if lost > 0 { problems.append("\(counted(lost, "partition")) without a quorum") }
            if cluster.placement?.goalMet == false { problems.append("survival goal not met") }
        }
        for fault in status.unavailablePartitions ?? [] {
            problems.append("partition \(fault.partition) unavailable on this node [\(fault.code)]")
        }
        for fault in status.failedSnapshots ?? [] {
            problems.append("Raft snapshot of partition \(fault.partition) failed [\(fault.code)]")
        }
        if status.backup?.status?.restoringFiles?.error != nil {
            problems.append("cannot restore uploaded files")
        }
        if status.mediaStore?.healthy == false { problems.append("media store unhealthy") }
        let lostFiles = status.node?.media.lost ?? 0
        if lostFiles > 0 { problems.append("\(counted(lostFiles, "media file")) lost") }
        if problems.isEmpty, status.failedProbes != nil { problems.append("a resource is failing") }
        if let alerts = status.alerts {
            problems.append("firing alerts: " + alerts.joined(separator: ", "))
        }
        return problems.isEmpty ? "healthy" : "degraded: " + problems.joined(separator: "; ")
    }

    private func describe(reason: String) -> String {
        switch reason {
        case "replaying":
            "replaying the log (entries remaining: \(status.replay?.entriesRemaining ?? 0))"
        case "waiting_for_seeds": "waiting for the seed nodes"
        case "seed_conflict": "another seed belongs to a different cluster"
        case "joining": "joining the cluster"
        case "no_quorum": "no quorum"
        case "storage_failure": "storage failure"
        case "draining": "shutting down"
        case "import_incomplete": "an import is running or has failed [E-IMPORT-INCOMPLETE]"
        default: Degradation.named(reason)?.text ?? reason
        }
    }

    private func cluster(_ cluster: StatusResponse.Cluster) -> String {
        let nodes = cluster.nodes
        guard nodes != 1 else { return "single node, no failover" }
        let up = "\(cluster.nodesUp) of \(nodes) nodes up"
        guard let available = cluster.partitionsAvailable else {
            return up + ", quorum unknown"
        }
        if let regions = cluster.regionsWithoutQuorum {
            return up + ", no quorum for region " + regions.joined(separator: ", ")
        }
        guard available == cluster.partitions else { return up + ", quorum lost" }
        let failures = counted(cluster.failureTolerance ?? 0, "more node failure")
        return up + ", quorum available, tolerates \(failures)"
    }

    private func partitions(_ cluster: StatusResponse.Cluster) -> String {
        let total = cluster.partitions
        let available = cluster.partitionsAvailable.map { "\($0) of \(total) available" }
        return (available ?? "\(total), availability unknown")
            + ", \(cluster.partitionsLed) led by this node"
    }

    private func placement(_ placement: PlacementResponse) -> String {
        "home region \(placement.homeRegion ?? "none"), goal \(placement.survive ?? "none"), "
            + (placement.goalMet == true ? "met" : "not met; see `warbler cluster status`")
    }

    private func disk(_ node: StatusResponse.Node) -> String {
        let (log, state, media) = (node.log.diskBytes, node.state.diskBytes, node.media.bytes)
        return "\(Report.size(log + state + media)) used (log \(Report.size(log)), "
            + "state store \(Report.size(state)), media \(Report.size(media))), "
            + "\(Report.size(node.disk.freeBytes)) free"
    }

    private func mediaStore(_ store: MediaStoreStatus) -> String {
        let parts: [String?] = [
            "\(store.target ?? ""): \(store.state.rawValue)",
            store.storedBytes.map { Report.size($0) + " stored" },
            store.pendingBytes.map { Report.size($0) + " pending" },
            store.nextStep == nil ? nil : "see `warbler media store status`",
        ]
        return parts.compactMap { $0 }.joined(separator: ", ")
    }

    private func restoring(_ files: RestoringFiles) -> String {
        let left =
            "\(counted(files.remainingFiles, "file")) (\(Report.size(files.remainingBytes))) remaining"
        if let error = files.error { return "\(left); \(error)" }
        guard let seconds = files.remainingSeconds else { return left }
        return "\(left), about \(Report.duration(milliseconds: seconds * 1_000))"
    }

    private func backups(_ backup: StatusResponse.Backup) -> [String] {
        guard let targets = backup.status?.targets else {
            return ["unknown: \(backup.error ?? "unknown")"]
        }
        guard !targets.isEmpty else {
            if let step = backup.status?.nextStep { return [step] }
            return ["not configured; to start one, run `warbler backup start TARGET`"]
        }
        return targets.map { target in
            let name = target.target
            let until = target.restorableText.map { "restorable until \($0)" }
            if let error = target.error {
                let since = target.unreachableSince.map {
                    "unreachable since " + Report.time(milliseconds: $0)
                }
                let parts: [String?] = ["\(name): failing: \(error)", since, until]
                return parts.compactMap { $0 }.joined(separator: "; ")
            }
            guard let until else { return "\(name): the first backup is in progress" }
            guard let seconds = target.lagSeconds else {
                return "\(name): unknown, no response yet"
            }
            let state = target.healthy ? "healthy" : "lagging"
            var lag = Report.duration(milliseconds: seconds * 1_000)
            if let files = target.fileLagSeconds, files > 0 {
                lag += ", file lag " + Report.duration(milliseconds: files * 1_000)
            }
            return "\(name): \(state), lag \(lag), \(until)"
        }
    }

    private func drill(_ drill: BackupStatusResponse.Drill) -> String {
        let result = drill.lastDrillAt.map {
            "\(drill.result.rawValue), last run at \(Report.time(milliseconds: $0))"
        }
        return "\(drill.target): \(result ?? "not run yet")"
    }

    private func security(_ policy: StatusResponse.Security) -> String {
        "MFA required for: \(policy.mfaRequiredFor); "
            + "registration: \(policy.registration); "
            + counted(Int64(policy.warnings.count), "warning")
    }
}
