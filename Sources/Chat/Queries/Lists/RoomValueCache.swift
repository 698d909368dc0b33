import ChangeFeeds
import Homeserver
import MatrixModel
import Primitives
import Synchronization

/// A cache of one value for each room, which is valid until the room's events change.
final class RoomValueCache<Value: Sendable>: Sendable {
    private struct Known: Sendable {
        /// Nil if the room does not exist.
        let value: Value?
        /// The log index of the room's partition at which the value was read.
        let index: LogIndex
    }

    private struct State {
        var rooms: CostBoundedCache<RoomID, Known>
        /// The number of calls to `removeAll`.
        var generation = 0
    }

    private let state: Mutex<State>
    private let cost: @Sendable (Value) -> Int

    /// - Parameter cost: Returns the bytes that a value needs in addition to a fixed amount.
    init(bytes: Int, cost: @escaping @Sendable (Value) -> Int = { _ in 0 }) {
        state = Mutex(State(rooms: CostBoundedCache(max: bytes)))
        self.cost = cost
    }

    /// Returns the value of a room, or nil if the room does not exist or is out of service.
    func value(
        of roomID: RoomID,
        in view: ReadView,
        load: (RoomRows) throws -> Value?
    ) throws -> Value? {
        guard view.serves(roomID) else { return nil }
        let (known, generation) = state.withLock { ($0.rooms.find(roomID), $0.generation) }
        if let known, view.hasSameEvents(roomID, since: known.index) { return known.value }
        let loaded = Known(
            value: try view.rows(of: roomID).flatMap(load),
            index: view.applied(view.store.partition(of: roomID))
        )
        guard !view.predatesReplacement else { return loaded.value }
        let bytes = 96 + roomID.raw.utf8.count + (loaded.value.map(cost) ?? 0)
        state.withLock {
            // If the cache was emptied in the meantime, the value may contain erased text.
            if $0.generation == generation { $0.rooms.keep(loaded, roomID, cost: bytes) }
        }
        return loaded.value
    }

    func removeAll() {
        state.withLock {
            $0.rooms.removeAll()
            $0.generation += 1
        }
    }
}

extension ReadView {
    /// Returns whether the partition of a room is in service.
    func serves(_ roomID: RoomID) -> Bool {
        store.withheld.isEmpty || !store.withheld.contains(store.partition(of: roomID))
    }

    /// Returns whether the change feed confirms that no event of a room was added, redacted or
    /// expired after `index`, up to at least the position of this view.
    func hasSameEvents(_ roomID: RoomID, since index: LogIndex) -> Bool {
        let partition = store.partition(of: roomID)
        let changes = service.feed.changeIndexes(
            of: roomID,
            in: partition,
            asOf: applied(partition)
        )
        return changes.map { max($0.lastEvent, $0.lastRedaction) <= index } ?? false
    }
}
