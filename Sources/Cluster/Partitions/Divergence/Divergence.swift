package import Encryption
package import Primitives
package import RaftSnapshots

/// The evidence that this node's replica and another one had different rows at one log index. It
/// contains no keys or values. As an error, it takes this node's replica out of service.
package struct Divergence: Error, Sendable {
    /// The source of the digest that differs.
    package enum Counterpart: Hashable, Sendable {
        /// A majority of the voters agree, so this node discards its replica.
        case majority
        /// One node has reported the digest. Either replica can be the wrong one.
        case node(NodeID)
    }

    package let partition: PartitionID
    package let index: LogIndex
    /// The digest of this node's rows, or the range and the hash of its row changes.
    package let digest: Digest
    /// The tables of the Raft snapshot. The list is empty if row changes were compared.
    package let tables: [TableSummary]
    package let counterpart: Counterpart
    package let otherDigest: Digest
}
