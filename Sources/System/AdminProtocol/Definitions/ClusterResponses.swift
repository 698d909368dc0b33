// swift-format-ignore-file
package import MatrixModel

// The results of the `cluster` commands. Fields are encoded in the order of their declaration.
// Times are in milliseconds since the Unix epoch.

/// The result of `cluster.status`. `failureTolerance` is a number or `unknown`. `configDifferences`
/// is a list, or a string if no difference is known.
package struct ClusterStatusResponse: Codable, Sendable {
    package var ldap: String?
    package let reportedBy, nodesUp, quorum: String
    package let failureTolerance: JSONValue
    package let auditLog, nextStep: String
    package let configDifferences: JSONValue
    package let placement: PlacementResponse?
    /// The state of each region. It is nil without a placement policy, and while the node starts.
    package var regions: [RegionStatus]?
    package let upgrade: UpgradeResponse
    package let nodes: [NodeResponse]
    /// Whether every partition has a quorum, or nil while the node is receiving its replicas.
    package var hasQuorum: Bool?
    /// The round-trip time of each pair of running nodes, in both directions.
    package var latency: [Link]?
    /// The values that `auditLog` describes, or nil if the copies have not been compared yet.
    package var auditVerification: AuditVerification?

    /// The nodes that have not been removed.
    package var members: [NodeResponse] { nodes.filter { $0.state != "removed" } }

    /// The result of comparing the nodes' copies of the audit log.
    package struct AuditVerification: Codable, Sendable {
        package let diverged: Bool
        package let matchingNodes, totalNodes: Int64
        package init(diverged: Bool, matchingNodes: Int64, totalNodes: Int64) {
            self.diverged = diverged
            (self.matchingNodes, self.totalNodes) = (matchingNodes, totalNodes)
        }
    }

    /// The round-trip time between two nodes, as the node `from` measures it.
    package struct Link: Codable, Sendable {
        package let from, to: String
        package let roundTripMs: Int64
        package init(from: String, to: String, roundTripMs: Int64) {
            (self.from, self.to, self.roundTripMs) = (from, to, roundTripMs)
        }
    }

    package init(
        reportedBy: String, nodesUp: String, quorum: String, failureTolerance: JSONValue,
        auditLog: String, nextStep: String, configDifferences: JSONValue,
        placement: PlacementResponse?, upgrade: UpgradeResponse, nodes: [NodeResponse]
    ) {
        (self.placement, self.upgrade) = (placement, upgrade)
        (self.reportedBy, self.nodesUp, self.quorum) = (reportedBy, nodesUp, quorum)
        (self.failureTolerance, self.auditLog) = (failureTolerance, auditLog)
        (self.nextStep, self.configDifferences, self.nodes) = (nextStep, configDifferences, nodes)
    }
}

/// The placement policy and whether the cluster meets it. All fields are nil without a policy.
package struct PlacementResponse: Codable, Sendable {
    @Nullable package var homeRegion: String?
    @Nullable package var survive: String?
    package let goalMet: Bool?
    /// The number of partitions whose leader is not in the partition's region.
    package let misplacedLeaders: Int64?
    /// The reasons why the goal is not met, or nil if there are none.
    package let problems: [String]?
    package init(
        homeRegion: String? = nil, survive: String? = nil, goalMet: Bool? = nil,
        misplacedLeaders: Int64? = nil, problems: [String]? = nil
    ) {
        (self.goalMet, self.misplacedLeaders, self.problems) = (goalMet, misplacedLeaders, problems)
        (self.homeRegion, self.survive) = (homeRegion, survive)
    }
}

/// The state of a node. `lagEntries` and `filesMissing` are a number or `unknown`. `cluster.show`
/// omits `filesMissing`.
package struct NodeResponse: Codable, Sendable {
    package let name: String
    package let id: Int64
    package let state: String
    /// The problem that makes the node serve worse than a peer, such as `slow_disk`.
    package var degraded: String?
    package var region: String?
    package var zone: String?
    package let voterCount, leaderCount: Int64
    package let lagEntries: JSONValue
    package let disk: String
    @Nullable package var address: String?
    package let filesMissing: JSONValue?
    /// The round-trip time from the reporting node, or nil if it is unknown.
    package var roundTripMs: Int64?
    /// Whether the reporting node is in contact with the node.
    package var up = false
    /// These values are from the node's latest report, and nil if it has sent none.
    package var version: String?
    package var diskFreeBytes, diskTotalBytes, certificateExpiresAt: Int64?
    /// How far the node's clock is ahead of the median clock. It is nil if the node is down.
    package var clockOffsetMs: Int64?
    /// The node's resource usage, where 100 percent is one core. A value is nil if the node is down
    /// or has not reported it.
    package var cpuPercent, diskLatencyMs: Double?
    package var memoryBytes, storageGrowthBytesPerDay, uptimeSeconds: Int64?
    package init(
        name: String, id: Int64, state: String, voterCount: Int64, leaderCount: Int64,
        lagEntries: JSONValue, disk: String, address: String?, filesMissing: JSONValue? = nil
    ) {
        (self.name, self.id, self.state, self.voterCount) = (name, id, state, voterCount)
        (self.leaderCount, self.lagEntries, self.disk) = (leaderCount, lagEntries, disk)
        (self.address, self.filesMissing) = (address, filesMissing)
    }
}

/// The result of a command that changes a node or its join token. Each command sets only the fields
/// that apply to it.
package struct NodeChangeResponse: Codable, Sendable {
    package let name, address: String?
    package let drained, draining, removed, revoked: Bool?
    package let voterCount, leaderCount, partitions: Int64?
    package let warning, nextStep: String?
    package var compromise: CompromiseAdvice?
    package init(
        name: String? = nil, address: String? = nil, drained: Bool? = nil, draining: Bool? = nil,
        removed: Bool? = nil, revoked: Bool? = nil, voterCount: Int64? = nil,
        leaderCount: Int64? = nil, partitions: Int64? = nil, warning: String? = nil,
        nextStep: String? = nil
    ) {
        self.warning = warning
        (self.name, self.address, self.drained, self.draining) = (name, address, drained, draining)
        (self.removed, self.revoked, self.voterCount) = (removed, revoked, voterCount)
        (self.leaderCount, self.partitions, self.nextStep) = (leaderCount, partitions, nextStep)
    }
}

/// The result of `cluster.can-stop` and `cluster.stop-lease`.
package struct CanStopResponse: Codable, Sendable {
    package let canStop: Bool
    /// Set if the cluster is too small to serve without the node.
    package let warning: String?
    /// The expiry of the stop lease in milliseconds since the Unix epoch, or nil if none was taken.
    package var leaseExpiresAt: Int64?
    package init(canStop: Bool, warning: String? = nil) {
        (self.canStop, self.warning) = (canStop, warning)
    }
}

/// The result of `cluster.release-lease`.
package struct ReleaseLeaseResponse: Codable, Sendable {
    /// False if the node had no stop lease.
    package let released: Bool
    package init(released: Bool) { self.released = released }
}

/// The result of `cluster.token.list`.
package struct JoinTokenListResponse: Codable, Sendable {
    package let tokens: [Token]
    package init(tokens: [Token]) { self.tokens = tokens }

    /// An unused join token, without its secret.
    package struct Token: Codable, Sendable {
        package let name: String
        package let expiresAt: Int64
        package init(name: String, expiresAt: Int64) {
            (self.name, self.expiresAt) = (name, expiresAt)
        }
    }
}

/// The result of `cluster.recover`. A dry run sets `partitions` and `nextStep`, and a recovery sets
/// the entry counts.
package struct ClusterRecoverResponse: Codable, Sendable {
    package let completeUntil: Int64
    package let partitions: [Partition]?
    package let nextStep: String?
    package let entries, corruptEntries: Int64?
    package init(
        completeUntil: Int64, partitions: [Partition]? = nil, nextStep: String? = nil,
        entries: Int64? = nil, corruptEntries: Int64? = nil
    ) {
        (self.completeUntil, self.partitions, self.nextStep) = (completeUntil, partitions, nextStep)
        (self.entries, self.corruptEntries) = (entries, corruptEntries)
    }

    /// The surviving data of a partition.
    package struct Partition: Codable, Sendable {
        package let partition: String
        package let completeUntil, entries: Int64
        package let source: String
        package let unacknowledgedEntries, missingEntries: Int64
        package init(
            partition: String, completeUntil: Int64, entries: Int64, source: String,
            unacknowledgedEntries: Int64, missingEntries: Int64
        ) {
            (self.partition, self.completeUntil, self.entries) = (partition, completeUntil, entries)
            (self.source, self.unacknowledgedEntries) = (source, unacknowledgedEntries)
            self.missingEntries = missingEntries
        }
    }
}
