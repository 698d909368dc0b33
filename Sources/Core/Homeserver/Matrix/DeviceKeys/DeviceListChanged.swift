package import MatrixModel
import MatrixRules
package import Primitives
package import Projections

extension DeviceListChanged {
    package var restoreRule: RestoreRule { .undo }
    package var recoveryRule: RecoveryRule { .reconciled }

    package func apply(
        into rows: inout Projector,
        at place: FactPosition
    ) throws {
        guard let room = try rows.room(roomID) else { return }
        let key = rows.keys.deviceList(room.number, userID)
        if let before = try rows[key] {
            rows.delete(rows.keys.deviceListLog(room.number, LogIndex(before.value), userID))
        }
        rows.put(key, Counter(place.index.raw))
        rows.put(rows.keys.deviceListLog(room.number, place.index, userID), .empty)
        rows.notify(.deviceLists(roomID: roomID, index: place.index))
    }

    package var scopes: [ByteString] { [] }

    /// Records the change only if the user is joined or invited.
    package func receive(
        in decider: inout Decider,
        _ context: DecisionContext
    ) throws -> MessageDisposition {
        let member = StateSlot("m.room.member", userID.raw)
        guard let head = try decider.head(roomID, loading: [member]) else {
            return .replaced([])
        }
        switch head.membership(of: userID) {
        case .join, .invite: return .recorded
        default: return .replaced([])
        }
    }
}

extension MembershipRow {
    /// Returns the scopes of a command that calls `broadcastDeviceList`. The user's set of rooms
    /// must not change concurrently, or a room could miss the notification.
    static func scopes(ofDevicesOf user: UserID) -> [ByteString] {
        [ByteString(user), scope(of: user)]
    }
}

extension Decider {
    /// Returns facts that queue a `DeviceListChanged` for every room to which the user is joined or
    /// invited.
    func broadcastDeviceList(of userID: UserID) throws -> [Fact] {
        let facts = try rows.memberships(userID)
            .filter { ["join", "invite"].contains($0.row.membership) }
            .map { roomID, _ in
                DeviceListChanged(userID: userID, roomID: roomID)
                    .queued(for: map.partition(of: roomID))
            }
        return try bundlingMessages(in: facts)
    }

    /// Returns the facts that log devices out and cancel their delayed events. The user's rooms are
    /// notified if any of the devices had published keys.
    mutating func remove(_ devices: [DeviceID], of userID: UserID) throws -> [Fact] {
        guard !devices.isEmpty else { return [] }
        let removed = Fact.devicesRemoved(DevicesRemoved(userID: userID, deviceIDs: devices))
        let wasKnown = try devices.contains {
            try rows.deviceKeys(userID, $0)?.published.isEmpty == false
        }
        let cancelled = try cancelDelayedEvents(of: userID) { id in devices.contains { $0 == id } }
        return [removed] + cancelled + (wasKnown ? try broadcastDeviceList(of: userID) : [])
    }
}

extension StateKeys {
    func deviceList(_ room: UInt64, _ user: UserID) -> RowKey<Counter> {
        RowKey(key(.deviceList).u64(room).last(user))
    }
    /// Changes are sorted by log index, so that a sync reads only the new ones.
    func deviceListLog(_ room: UInt64, _ index: LogIndex, _ user: UserID) -> RowKey<BareRow> {
        RowKey(key(.deviceListLog).u64(room).u64(index.raw).last(user))
    }
    func deviceListLog(_ room: UInt64, from index: LogIndex) -> RowKey<BareRow> {
        RowKey(key(.deviceListLog).u64(room).u64(index.raw))
    }
    func deviceListLog(_ room: UInt64) -> RowPrefix<BareRow> {
        RowPrefix(key(.deviceListLog).u64(room))
    }
}

extension StateReader {
    /// Returns the index of a room's first device list change at or after `start`.
    package func firstDeviceList(in room: RoomRow, from start: LogIndex) throws -> LogIndex? {
        var found: UInt64?
        let lower = keys.deviceListLog(room.number, from: start)
        try scan(keys.deviceListLog(room.number), from: lower) { key, _ in
            found = key.u64()
            return false
        }
        return found.map { LogIndex($0) }
    }

    /// Returns the members whose devices changed after `index`, up to and including `last`.
    package func deviceLists(
        in room: RoomRow,
        since index: LogIndex,
        until last: LogIndex
    ) throws -> [UserID] {
        var found: [UserID] = []
        try scan(
            keys.deviceListLog(room.number),
            from: keys.deviceListLog(room.number, from: index.next),
            to: keys.deviceListLog(room.number, from: last.next)
        ) { key, _ in
            _ = key.u64()
            if let user = key.last(as: UserID.self) { found.append(user) }
            return true
        }
        return found
    }
}
