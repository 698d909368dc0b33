/// Readable descriptions of node errors.
extension NodeError: CustomStringConvertible {
    package var description: String {
        switch self {
        case .logsLost(let findings): "the logs of \(findings.count) partitions failed verification"
        case .invalidServerName(let name): "\(name) is not a valid server name"
        case .outOfService(let partition): "partition \(partition) is unavailable"
        case .onlyVoterLost(_, let node):
            "the only voter has lost acknowledged writes; node \(node) has replicas"
        case .missingTimeline: "the log of the control partition contains no cluster ID"
        case .unconfirmed: "the leader of a partition is unreachable, or there is no leader"
        case .stopped: "the node is stopping"
        }
    }
}
