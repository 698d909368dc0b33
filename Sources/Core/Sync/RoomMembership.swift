package import MatrixModel
package import MatrixRules
package import Primitives

/// A user's membership in a room, as stored in the partition of the user's account. It determines
/// whether and how the room appears in a sync response.
package struct RoomMembership: Hashable, Sendable {
    package let roomID: RoomID
    /// The partition that stores the room.
    package let partition: PartitionID
    package let membership: Membership
    /// The previous membership, or nil if there was none.
    package let previous: Membership?
    /// The log index in the account's partition at which this membership was stored.
    package let index: LogIndex
    /// The log index in the account's partition at which the user last joined, or zero if the user
    /// never joined. It is kept after the user leaves.
    package let entered: LogIndex
    /// The position of the corresponding member event in the room's partition.
    package let position: UInt64
    package let isForgotten: Bool
    /// The sender of the member event, or nil if the user sent it.
    package let sender: UserID?

    /// Whether the room no longer exists, because the recovery of a region has lost its creation.
    package var isLost: Bool { position == 0 }

    /// Whether the user was kicked or banned after having joined, and has not forgotten the room.
    package var wasRemoved: Bool {
        guard !isForgotten, entered > .zero else { return false }
        return membership == .ban || membership == .leave && previous == .join && sender != nil
    }

    package init(
        roomID: RoomID,
        partition: PartitionID,
        membership: Membership,
        previous: Membership?,
        index: LogIndex,
        entered: LogIndex,
        position: UInt64,
        isForgotten: Bool,
        sender: UserID? = nil
    ) {
        self.roomID = roomID
        self.partition = partition
        self.membership = membership
        self.previous = previous
        self.index = index
        self.entered = entered
        self.position = position
        self.isForgotten = isForgotten
        self.sender = sender
    }
}

/// A user's room memberships, grouped by partition so that sync can skip a partition without
/// changes.
package struct RoomMemberships: Sendable {
    /// The user's rooms in one partition.
    package struct PartitionRooms: Sendable {
        package let partition: PartitionID
        /// The range of these rooms in `all`.
        package let rooms: Range<Int>
        /// The log index in the account's partition of the latest membership change in these rooms.
        let newest: LogIndex
        /// The log index in the account's partition of the latest join to any of these rooms.
        package let entered: LogIndex
        /// Whether the user is joined to all of these rooms.
        let isJoined: Bool

        /// Returns whether the user is joined to all of these rooms, for a response that covers the
        /// account's log up to `until`.
        package func isJoined(until: LogIndex) -> Bool { isJoined && newest <= until }
    }

    /// All memberships, sorted by partition.
    package let all: [RoomMembership]
    /// The room ID of each element of `all`.
    package let roomIDs: [RoomID]
    /// The groups of rooms, sorted by partition.
    package let partitions: [PartitionRooms]
    /// The log index in the account's partition of the latest membership change, or zero if there
    /// is none.
    package let newest: LogIndex

    package init(_ memberships: [RoomMembership]) {
        all = memberships.sorted { ($0.partition, $0.roomID) < ($1.partition, $1.roomID) }
        roomIDs = all.map(\.roomID)
        var partitions: [PartitionRooms] = []
        var start = 0
        while start < all.count {
            let partition = all[start].partition
            let end = all[start...].firstIndex { $0.partition != partition } ?? all.count
            let rooms = all[start..<end]
            partitions.append(
                PartitionRooms(
                    partition: partition,
                    rooms: start..<end,
                    newest: rooms.lazy.map(\.index).max() ?? .zero,
                    entered: rooms.lazy.map(\.entered).max() ?? .zero,
                    isJoined: rooms.allSatisfy { $0.membership == .join && !$0.isForgotten }
                )
            )
            start = end
        }
        self.partitions = partitions
        newest = partitions.lazy.map(\.newest).max() ?? .zero
    }

    /// Returns the index of a room in `all`, by a binary search among the rooms of its partition.
    package func index(of roomID: RoomID, in partition: PartitionID) -> Int? {
        guard let rooms = partitionIndex(in: partition).map({ partitions[$0].rooms }) else {
            return nil
        }
        var (low, high) = (rooms.lowerBound, rooms.upperBound)
        while low < high {
            let middle = (low + high) / 2
            if roomIDs[middle] < roomID { low = middle + 1 } else { high = middle }
        }
        return low < rooms.upperBound && roomIDs[low] == roomID ? low : nil
    }

    /// Returns the index of `partition` in `partitions`.
    package func partitionIndex(in partition: PartitionID) -> Int? {
        var (low, high) = (0, partitions.count)
        while low < high {
            let middle = (low + high) / 2
            if partitions[middle].partition < partition { low = middle + 1 } else { high = middle }
        }
        return low < partitions.count && partitions[low].partition == partition ? low : nil
    }
}

/// An indication of whether a room has new events or receipts since a token, based on what the node
/// knows without reading the state store.
package enum RoomActivity: Sendable {
    case quiet
    case changed
    /// The caller must read the room's head row.
    case unknown
}
