package import MatrixModel
package import Primitives
package import Projections

/// A node's in-memory copy of all `AccountHome` rows, which extends the `PartitionMap` to accounts.
///
/// The directory can lack a very recent account, and then returns the name's hash partition. It
/// contains every account whose rows are readable on the node.
///
/// If the hash partition receives a command for a regional account, its leader rejects the command
/// and names the home, to which the node then submits it. A read finds the home behind its read
/// barrier. The hash partition forwards messages from rooms.
///
/// While a region is unreachable, lists show the last known state of its accounts. Invitations and
/// bans reach these accounts later. Queued emails, LDAP imports and the deletion of unreferenced
/// files wait, and an unreachable owner does not count as a remaining owner.
package struct AccountDirectory: Sendable {
    /// The thread-safe storage of a directory.
    package protocol Storage: AnyObject, Sendable {
        /// Returns the partition of a regional account, or nil for any other name.
        func home(of user: UserID) -> PartitionID?
        /// The partitions that are the home of at least one name, in order.
        var partitions: [PartitionID] { get }
    }

    package let map: PartitionMap
    package let storage: (any Storage)?

    /// Creates a directory. Without `storage`, it knows no regional account.
    package init(_ map: PartitionMap, storage: (any Storage)? = nil) {
        (self.map, self.storage) = (map, storage)
    }

    /// Returns the partition that stores an account, a room or an alias.
    ///
    /// A user ID is recognized by its sigil, so it can have any type.
    @inlinable package func partition(of id: some ByteStringRepresentable) -> PartitionID {
        home(of: id.raw) ?? map.hashPartition(of: id)
    }

    @usableFromInline func home(of id: String) -> PartitionID? {
        id.utf8.first == UInt8(ascii: "@") ? storage?.home(of: UserID(trusted: id)) : nil
    }

    /// The partitions that store accounts and their files, in order. The list is complete after a
    /// read barrier on the shared partitions.
    package var partitions: [PartitionID] { map.shared + (storage?.partitions ?? []) }
}

extension Topology {
    /// Returns the partition for a new account in `region`, or nil if the account belongs in its
    /// hash partition: the region is the home region, or has no partitions of its own.
    package func accountPartition(
        for user: UserID,
        in region: String?,
        map: PartitionMap
    ) -> PartitionID? {
        let block = roomPartitions(in: region)
        guard region != effectivePolicy?.homeRegion, !map.isShared(block[0]) else { return nil }
        return block[Int(map.hashPartition(of: user).raw) % block.count]
    }
}
