package import MatrixModel
package import MatrixRules
package import Primitives

/// A user's relation to a room as their account's partition recorded it: what decides whether
/// and how the room appears in a sync.
package struct RoomStanding: Hashable, Sendable {
    package let roomID: RoomID
    /// Where the room lives.
    package let partition: PartitionID
    package let membership: Membership
    /// The one before; nil where there was none.
    package let previous: Membership?
    /// Log index of the account's partition that recorded this.
    package let index: LogIndex
    /// Log index of the account's partition that recorded how the user last came in; zero for
    /// never. Kept after they left.
    package let entered: LogIndex
    /// Position in the room's partition of the member event this rests on.
    package let position: UInt64
    package let isForgotten: Bool

    package init(
        roomID: RoomID,
        partition: PartitionID,
        membership: Membership,
        previous: Membership?,
        index: LogIndex,
        entered: LogIndex,
        position: UInt64,
        isForgotten: Bool
    ) {
        self.roomID = roomID
        self.partition = partition
        self.membership = membership
        self.previous = previous
        self.index = index
        self.entered = entered
        self.position = position
        self.isForgotten = isForgotten
    }
}

/// A user's rooms as syncs go through them: a partition where nothing happened is passed over as a whole.
package struct RoomStandings: Sendable {
    /// Rooms of one partition.
    package struct Home: Sendable {
        package let partition: PartitionID
        /// Places in `all`.
        package let rooms: Range<Int>
        /// Log index of the account's partition that recorded the last of them.
        let newest: LogIndex
        /// When the user last came into any of them, likewise.
        package let entered: LogIndex
        /// The user is in each of them.
        let isJoined: Bool

        /// The same as far as an answer goes that tells the account's records up to an index.
        package func isJoined(until: LogIndex) -> Bool { isJoined && newest <= until }
    }

    /// Sorted by partition.
    package let all: [RoomStanding]
    /// In the same order.
    package let homes: [Home]
    /// Log index of the account's partition that recorded the last of them; zero for none.
    package let newest: LogIndex

    package init(_ standings: [RoomStanding]) {
        all = standings.sorted { ($0.partition, $0.roomID) < ($1.partition, $1.roomID) }
        var homes: [Home] = []
        var start = 0
        while start < all.count {
            let partition = all[start].partition
            let end = all[start...].firstIndex { $0.partition != partition } ?? all.count
            let rooms = all[start..<end]
            homes.append(
                Home(
                    partition: partition,
                    rooms: start..<end,
                    newest: rooms.lazy.map(\.index).max() ?? .zero,
                    entered: rooms.lazy.map(\.entered).max() ?? .zero,
                    isJoined: rooms.allSatisfy { $0.membership == .join && !$0.isForgotten }
                )
            )
            start = end
        }
        self.homes = homes
        newest = homes.lazy.map(\.newest).max() ?? .zero
    }

    /// The place of a partition in `homes`.
    package func home(in partition: PartitionID) -> Int? {
        var (low, high) = (0, homes.count)
        while low < high {
            let middle = (low + high) / 2
            if homes[middle].partition < partition { low = middle + 1 } else { high = middle }
        }
        return low < homes.count && homes[low].partition == partition ? low : nil
    }
}

/// What this node knows of a room's events and receipts since a token, without a read.
package enum RoomActivity: Sendable {
    case quiet
    case changed
    /// Ask the room's head row.
    case unknown
}
