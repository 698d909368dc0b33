// swift-format-ignore-file

/// The result of `cluster.check`: one sample of the health of the node that receives the command.
package struct NodeCheckResponse: Codable, Sendable {
    package let version: String
    /// The start of the process, in milliseconds since the Unix epoch. A restart changes it.
    package var startedAt: Int64
    /// The reasons why the node is not ready, as `/readyz` reports them.
    package var reasons: [String] = []
    /// The partitions that are out of service on the node.
    package var unavailablePartitions: [StatusResponse.Fault] = []
    /// The number of the node's replicas that are missing or have not caught up.
    package var laggingReplicas: Int64 = 0
    package var partitionsWithoutQuorum: Int64 = 0
    package var partitionsLed: Int64 = 0
    /// Why the node is not expected to lead a partition, or nil if it is.
    package var leadershipExemption: String?
    /// Why a probe request to the client listener failed, unless it was counted as a server error.
    package var probeError: String?
    /// The Matrix API responses since the start, and those among them with status 500 or 503.
    package var responses: Int64 = 0
    package var serverErrors: Int64 = 0
    package init(version: String, startedAt: Int64) {
        (self.version, self.startedAt) = (version, startedAt)
    }
}
