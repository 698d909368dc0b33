import AdminProtocol

extension DoctorCheck {
    /// The skew above which a node stops using its own clock.
    private static let clockSkewMillisecondsMax: UInt64 = 500

    /// The checks of the cluster.
    static let replication: [DoctorCheck] = [
        DoctorCheck(
            "cluster-quorum",
            .critical,
            "Every partition has a quorum",
            fix: """
                Run `warbler cluster status` and follow its next step. Repair the network, or \
                start the nodes that are down.
                """
        ) { snapshot in
            guard let hasQuorum = try snapshot.cluster.get().hasQuorum else { throw noReplicas }
            return hasQuorum
                ? nil : "Writes fail in the partitions whose quorum this node cannot reach."
        },
        DoctorCheck(
            "cluster-nodes",
            .warning,
            "All nodes are reachable",
            fix: """
                Start these nodes, or repair the network. If a node is permanently lost, run \
                `warbler cluster replace`. See `warbler guide Nodes#replace-a-failed-node`.
                """
        ) { try $0.peers().downNodes.listed(as: "These nodes do not respond") },
        DoctorCheck(
            "cluster-redundancy",
            .warning,
            "The cluster survives the failure of a node",
            fix: "Run at least three nodes. Add a node with `warbler cluster add NAME`."
        ) { snapshot in
            let cluster = try snapshot.cluster.get()
            guard let tolerance = cluster.failureTolerance else { throw noReplicas }
            guard tolerance < 1 else { return nil }
            let running = cluster.nodeCount - cluster.downNodes.count
            return cluster.nodeCount == 1
                ? "The server has only one node."
                : "With \(running) of \(cluster.nodeCount) nodes running, the cluster has no "
                    + "voter to spare."
        },
        DoctorCheck(
            "cluster-settings",
            .warning,
            "All nodes have the same shared settings",
            fix: """
                Run `warbler cluster status` to see the values. Correct them with \
                `warbler config set`, and restart the nodes one at a time.
                """
        ) { snapshot in
            let cluster = try snapshot.peers()
            if let evidence = cluster.differingSettings.listed(as: "These settings differ") {
                return evidence
            }
            try skip(without: "settings", of: cluster.nodesWithoutSettings)
            return nil
        },
        DoctorCheck(
            "cluster-clocks",
            .warning,
            "The clocks of the running nodes agree",
            fix: "Enable time synchronisation on every node, such as `timedatectl set-ntp true`."
        ) { snapshot in
            let offsets = try snapshot.peers().clockOffsets
            let skewed = offsets.compactMap { node, offset -> String? in
                guard let offset, offset.magnitude > clockSkewMillisecondsMax else { return nil }
                return "The clock of \(node) is \(offset.magnitude) ms "
                    + (offset > 0 ? "ahead." : "behind.")
            }
            if let evidence = skewed.asEvidence { return evidence }
            guard offsets.count > 1 else { throw NotRun.skipped("No other node is reachable.") }
            try skip(without: "time", of: offsets.filter { $0.milliseconds == nil }.map(\.node))
            return nil
        },
    ]

    private static let noReplicas = NotRun.skipped("This node has not received its replicas yet.")

    /// Skips a comparison if it could not include some nodes.
    private static func skip(without value: String, of nodes: [String]) throws {
        if let reason = nodes.listed(as: "These nodes have not reported their \(value)") {
            throw NotRun.skipped(reason)
        }
    }
}

extension DoctorSnapshot {
    /// Returns the cluster, for a check that needs several nodes.
    fileprivate func peers() throws -> Cluster {
        let cluster = try cluster.get()
        guard cluster.nodeCount > 1 else { throw NotRun.notApplicable("The server has one node.") }
        return cluster
    }
}
