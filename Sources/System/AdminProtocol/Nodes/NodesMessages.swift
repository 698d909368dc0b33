extension ClusterStatusResponse {
    /// The nodes that have not been removed.
    package var members: [NodeResponse] { nodes.filter { $0.state != "removed" } }
}

extension RegionStatus {
    /// A summary of a region's state.
    package enum State: String, AdminChoice {
        case connected, unreachable, recovering
        case noQuorum = "no_quorum"
        case cutOff = "cut_off"
        case autonomyEnded = "autonomy_ended"
    }

    /// The number at which the count of to-device messages stops.
    package static let countMax = 10_000
}
