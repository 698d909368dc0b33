package import Homeserver
package import Primitives

/// The state of one member of the cluster, as far as the alert rules need it.
package struct NodeFacts: Sendable {
    package var name: String
    package var isUp = true
    /// Whether the node is in the observer's region, and that region has a quorum.
    package var isInWorkingRegion = false
    /// Whether the free disk space is below the reserve.
    package var isBelowReserve = false
    /// Whether the free disk space is too low for uploads.
    package var refusesUploads = false
    /// The space on the file system of the data directory, or nil if the node has not reported.
    package var disk: (freeBytes: UInt64, totalBytes: UInt64)?
    /// The end of the TLS certificate's validity, or nil without a certificate.
    package var certificateExpiresAt: WallTime?
    /// The offset from the median clock of the cluster, or nil if it is unknown.
    package var clockOffsetMilliseconds: Int64?
    package var auditDivergence: String?
    /// The reason why the node cannot serve, such as "its disk is slow".
    package var degradation: String?
    /// The reason that the node gave when it exited, such as "its storage failed".
    package var exitReason: String?

    /// Creates the state of a running node that has not reported.
    package init(name: String) { self.name = name }
}

extension AlertObservation {
    private static let freePercentMin: UInt64 = 10
    /// A firing alert needs more space to resolve, so that it does not flap.
    private static let freePercentToResolve: UInt64 = 12
    private static let certificateWarningDays: UInt64 = 14
    private static let certificateCriticalDays: UInt64 = 3

    /// Applies the rules for nodes and the quorum.
    ///
    /// - Parameter hasQuorum: Whether all partitions have a quorum, or nil if that is unknown.
    /// - Parameter firing: The alerts that are firing.
    package init(nodes: [NodeFacts], hasQuorum: Bool?, firing: Set<AlertKey>, now: WallTime) {
        self.init(from: .cluster)
        let down = nodes.filter { !$0.isUp }.map(\.name)
        if hasQuorum == nil { skip(.quorumLost) }
        if hasQuorum == false {
            let cause =
                down.isEmpty
                ? "All nodes are reachable." : "Unreachable nodes: \(down.joined(separator: ", "))."
            add(.quorumLost, "", "Partitions without a quorum reject writes. \(cause)")
        }
        for node in nodes {
            let name = node.name
            // A node that loses packets alternates between up and down.
            if let cause = node.degradation {
                add(.nodeDegraded, name, "Node \(name) is degraded: \(cause).")
            } else if !node.isUp {
                skip(.nodeDegraded, name)
            }
            guard node.isUp else {
                let kinds: [AlertKind] = [
                    .diskFilling, .certificateExpiring, .clockSkew, .auditDivergence,
                ]
                for kind in kinds { skip(kind, name) }
                // A node in a minority cannot distinguish its own isolation from the failure of
                // the other nodes, and the alert about the quorum names them.
                if hasQuorum != true, 2 * down.count >= nodes.count, !node.isInWorkingRegion {
                    skip(.nodeDown, name)
                } else {
                    let reason = node.exitReason.map { " It stopped because \($0)." } ?? ""
                    add(.nodeDown, name, "Node \(name) is unreachable." + reason)
                }
                continue
            }
            checkDisk(of: node, isFiring: firing.contains(AlertKey(.diskFilling, named: name)))
            checkCertificate(of: node, now: now)
            checkClock(of: node)
            if let finding = node.auditDivergence {
                add(.auditDivergence, name, "Verification found that \(finding).")
            }
        }
    }

    /// Applies the rule for an upgrade that has been neither finalized nor rolled back.
    package init(upgrade: UpgradeStatus) {
        self.init(from: .upgrade)
        guard upgrade.state != .idle else { return }
        let state =
            upgrade.state == .mixed
            ? "The nodes run different versions." : "The upgrade has not been finalized."
        let effect =
            upgrade.snapshotsPaused ? " The log is not truncated, so it keeps growing." : ""
        add(.upgradeUnfinished, "", state + effect)
    }

    private mutating func checkDisk(of node: NodeFacts, isFiring: Bool) {
        guard let disk = node.disk, disk.totalBytes >= 100 else {
            return skip(.diskFilling, node.name)
        }
        let percent = disk.freeBytes / (disk.totalBytes / 100)
        let limit = isFiring ? Self.freePercentToResolve : Self.freePercentMin
        guard node.isBelowReserve || node.refusesUploads || percent < limit else { return }
        let effect =
            node.isBelowReserve
            ? ", which is below the reserve." : node.refusesUploads ? ", and rejects uploads." : "."
        add(
            .diskFilling,
            node.name,
            isCritical: node.isBelowReserve,
            "Node \(node.name) has \(disk.freeBytes >> 20) MiB of free disk space (\(percent)%)"
                + effect
        )
    }

    private mutating func checkCertificate(of node: NodeFacts, now: WallTime) {
        guard node.disk != nil else { return skip(.certificateExpiring, node.name) }
        guard let end = node.certificateExpiresAt else { return }
        let days = end > now ? end.milliseconds(since: now) / millisecondsPerDay : 0
        guard days < Self.certificateWarningDays else { return }
        let state = end <= now ? "has expired" : "expires within \((days + 1) * 24) hours"
        add(
            .certificateExpiring,
            node.name,
            isCritical: days < Self.certificateCriticalDays,
            "The TLS certificate of node \(node.name) "
                + (days < 2 ? "\(state)." : "expires in \(days) days.")
        )
    }

    private mutating func checkClock(of node: NodeFacts) {
        guard let offset = node.clockOffsetMilliseconds else { return skip(.clockSkew, node.name) }
        guard offset.magnitude > HybridClock.aheadMax else { return }
        add(
            .clockSkew,
            node.name,
            "The clock of node \(node.name) is \(offset.magnitude) ms "
                + "\(offset > 0 ? "ahead of" : "behind") the other nodes."
        )
    }
}
