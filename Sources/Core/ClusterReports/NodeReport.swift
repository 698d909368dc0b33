package import Primitives

extension NodeReport {
    package var lane: PeerLane { .requests }
    /// A report is stored under the ID of the node that sent it.
    package func mayComeFrom(_ node: NodeID) -> Bool { true }

    /// The largest number of round-trip times in a report.
    static let peersMax = 1_024
    private static let versionBytesMax = 128

    func check() throws(DecodeError) {
        guard version.utf8.count <= Self.versionBytesMax else {
            throw .invalid("the version in a node report is too long")
        }
    }
}
