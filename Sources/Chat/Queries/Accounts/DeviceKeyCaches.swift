import ChangeFeeds
import MatrixModel
import Primitives

/// The caches of public keys and device list changes. Every member of a room reads them after one
/// member's devices or membership have changed.
struct DeviceKeyCaches: Sendable {
    /// The keys of active accounts, as their owners see them. Device names are decrypted content.
    let publicKeys: IndexedCache<UserID, PublicKeys>
    let signatures: IndexedCache<UserID, SignaturesOfOthers>
    /// The joined rooms of the users who have recently left a room.
    let joinedRooms: IndexedCache<UserID, Set<RoomID>>
    let keyChanges: IndexedCache<RoomID, DeviceListTail>
    let memberChanges: IndexedCache<RoomID, DeviceListTail>

    init(bytes: Int) {
        // A smaller cache would refuse a user with many devices or rooms.
        let part = max(512 << 10, bytes / 16)
        publicKeys = IndexedCache(bytes: 12 * part)
        signatures = IndexedCache(bytes: part)
        joinedRooms = IndexedCache(bytes: part)
        keyChanges = IndexedCache(bytes: part)
        memberChanges = IndexedCache(bytes: part)
    }

    func removeAll() {
        publicKeys.removeAll()
        signatures.removeAll()
        joinedRooms.removeAll()
        keyChanges.removeAll()
        memberChanges.removeAll()
    }
}

extension ReadView {
    /// Returns a copy that reads keys and device list changes from the rows alone.
    package func withoutCaches() -> ReadView {
        var view = self
        view.usesRoomTails = false
        return view
    }

    /// Returns a value that is derived from an account's rows, from a cache if it is current.
    ///
    /// - Parameter lastChange: The kind of change that outdates the value.
    /// - Parameter load: Returns the value and its size in bytes, or nil if there is none.
    func cached<Value>(
        _ cache: IndexedCache<UserID, Value>,
        of user: UserID,
        _ lastChange: (AccountChangeIndexes) -> LogIndex,
        load: () throws -> (value: Value, cost: Int)?
    ) throws -> Value? {
        let partition = store.partition(of: user)
        let applied = applied(partition)
        guard usesRoomTails, !store.withheld.contains(partition),
            let changes = service.feed.changeIndexes(ofAccount: user, in: partition, asOf: applied)
        else {
            guard eventLoopBudget == nil else { throw WouldBlock() }
            return try load()?.value
        }
        return try cache.value(for: user, asOf: min(applied, lastChange(changes)), in: self) { _ in
            try load().map { .init(value: $0.value, index: applied, cost: $0.cost) }
        }
    }
}
