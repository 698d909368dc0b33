import ChangeFeeds
import Homeserver
import MatrixModel
import Primitives

/// A cache of one value for each room, which is valid until the room's events change.
final class RoomValueCache<Value: Sendable>: Sendable {
    /// A value is nil if the room does not exist.
    private let rooms: IndexedCache<RoomID, Value?>
    private let cost: @Sendable (Value) -> Int

    /// - Parameter cost: Returns the bytes that a value needs in addition to a fixed amount.
    init(bytes: Int, cost: @escaping @Sendable (Value) -> Int = { _ in 0 }) {
        rooms = IndexedCache(bytes: bytes)
        self.cost = cost
    }

    /// Returns the value of a room, or nil if the room does not exist or is out of service.
    func value(
        of roomID: RoomID,
        in view: ReadView,
        load: (RoomRows) throws -> Value?
    ) throws -> Value? {
        guard view.serves(roomID) else { return nil }
        let lastChange = view.lastEventChange(in: roomID) ?? LogIndex(UInt64.max)
        let found: Value?? = try rooms.value(for: roomID, asOf: lastChange, in: view) { _ in
            let value = try view.rows(of: roomID).flatMap(load)
            return .init(
                value: value,
                index: view.applied(view.store.partition(of: roomID)),
                cost: 96 + roomID.raw.utf8.count + (value.map(cost) ?? 0)
            )
        }
        return found ?? nil
    }

    func removeAll() { rooms.removeAll() }
}

extension ReadView {
    /// Returns whether the partition of a room is in service.
    func serves(_ roomID: RoomID) -> Bool {
        store.withheld.isEmpty || !store.withheld.contains(store.partition(of: roomID))
    }

    /// Returns whether the change feed confirms that no event of a room was added, redacted or
    /// expired after `index`, up to at least the position of this view.
    func hasSameEvents(_ roomID: RoomID, since index: LogIndex) -> Bool {
        lastEventChange(in: roomID).map { $0 <= index } ?? false
    }

    /// Returns nil if the change feed has not reached the position of this view.
    fileprivate func lastEventChange(in roomID: RoomID) -> LogIndex? {
        let partition = store.partition(of: roomID)
        let changes = service.feed.changeIndexes(
            of: roomID,
            in: partition,
            asOf: applied(partition)
        )
        return changes.map { max($0.lastEvent, $0.lastRedaction) }
    }
}
