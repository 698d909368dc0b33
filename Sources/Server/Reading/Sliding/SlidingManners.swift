import Primitives
import Sync
import Synchronization

/// A way to tell a room, shared by all who want the same: what is told to one is told to others in the same bytes.
final class SlidingManner: Sendable {
    let detail: SlidingWishes.Detail
    let way: ToldRooms.Way
    let box: FilterBox

    init(_ detail: SlidingWishes.Detail) {
        self.detail = detail
        way = ToldRooms.Way(detail)
        var filter = SyncFilter.none
        filter.timeline.limit = detail.timelineLimit
        filter.state.lazyLoadMembers = detail.required.isLazy
        // Receipts and typing have answers of their own.
        filter.ephemeral.types = TypeList([])
        let bytes = detail.required.entries.reduce(0) { bytes, entry in
            entry.stateKeys.reduce(bytes + entry.type.utf8.count) { $0 + $1.utf8.count }
        }
        box = FilterBox(filter, .required, detail.required, bytes: bytes)
    }
}

final class SlidingManners: Sendable {
    private struct Table: Sendable {
        var manners = RecentEntries<SlidingWishes.Detail, SlidingManner>(max: 1_024)
        /// By digest, as positions name them.
        var states = RecentEntries<UInt32, RequiredState>(max: 1_024)
    }

    private let table = Mutex(Table())

    func manner(for detail: SlidingWishes.Detail) -> SlidingManner {
        if let known = table.withLock({ $0.manners.find(detail) }) { return known }
        let made = SlidingManner(detail)
        table.withLock { table in
            table.manners.keep(made, detail)
            table.states.keep(detail.required, made.way.state)
        }
        return made
    }

    /// Whether somebody who was told of a room in one way lacks nothing of another. No where this node has not
    /// heard of the one: the room is told anew then.
    func covers(_ told: ToldRooms.Way, _ wanted: SlidingManner) -> Bool {
        guard told != wanted.way else { return true }
        guard told.timelineLimit >= wanted.way.timelineLimit else { return false }
        return told.state == wanted.way.state
            || table.withLock { $0.states.find(told.state) }?.covers(wanted.detail.required) == true
    }

    func removeAll() {
        table.withLock { table in
            table.manners.removeAll()
            table.states.removeAll()
        }
    }
}
