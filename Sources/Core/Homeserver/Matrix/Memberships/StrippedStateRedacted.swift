import MatrixModel
package import Primitives
import Projections

extension StrippedStateRedacted {
    package var restoreRule: RestoreRule { .undo }
    package var recoveryRule: RecoveryRule { .reconciled }

    package func apply(into rows: inout Projector, at place: FactPosition) throws {
        for user in userIDs {
            let key = rows.keys.membership(user, roomID)
            guard var row = try rows[key],
                let index = row.strippedState.firstIndex(where: { $0.eventID == eventID }),
                row.strippedState[index].redactedBy == nil
            else { continue }
            row.strippedState[index] =
                row.strippedState[index].redacted(by: redactionID, in: roomVersion)
            rows.put(key, row)
        }
    }

    /// No scope is needed, because the room's messages arrive in order.
    package var scopes: [ByteString] { [] }
    package var scopesChanged: [ByteString] { userIDs.map { MembershipRow.scope(of: $0) } }

    package func receive(
        in decider: inout Decider,
        _ context: DecisionContext
    ) throws -> MessageDisposition {
        var moved: [PartitionID: [UserID]] = [:]
        for user in userIDs {
            if let home = decider.forwardingTarget(user) { moved[home, default: []].append(user) }
        }
        guard !moved.isEmpty else { return .recorded }
        let forwarded = moved.sorted { $0.key < $1.key }.map { home, users in
            var copy = self
            copy.userIDs = users
            return copy.queued(for: home)
        }
        return .replaced([.strippedStateRedacted(self)] + forwarded)
    }
}

extension StateKeys {
    /// An index of a room's current invitations and knocks by position. The value is the user ID.
    func pendingMember(_ room: UInt64, _ position: StreamPosition) -> RowKey<BareRow> {
        RowKey(key(.pendingMember).u64(room).u64(position.raw))
    }
    fileprivate func pendingMembers(_ room: UInt64) -> RowPrefix<BareRow> {
        RowPrefix(key(.pendingMember).u64(room))
    }
}

extension Decider {
    /// Returns the messages that redact the copies of `target` in invitations and knocks.
    func strippedStateMessages(
        redacting target: EventID,
        by redactionID: EventID,
        in head: RoomHead
    ) throws -> [Fact] {
        guard let slot = try findEvent(target, in: head.roomID)?.slot,
            slot.type == "m.room.member"
                || slot.key.isEmpty && RoomHead.strippedTypes.contains(slot.type)
        else { return [] }
        var users = try usersWithCopy(of: target, at: slot, in: head.roomID)
        // The index does not contain the member events that are still in flight.
        for event in inFlightEvents.values where event.roomID == head.roomID {
            guard let member = event.slot, member.type == "m.room.member",
                slot.type != member.type || slot == member
            else { continue }
            users.insert(UserID(trusted: member.key))
        }
        var groups: [PartitionID: [UserID]] = [:]
        for user in users.filter(isLocal).sorted() {
            // The invitation may be on either route to a regional account, and must not be overtaken.
            for target in Set([map.hashPartition(of: user), partition(of: user)]) {
                groups[target, default: []].append(user)
            }
        }
        return groups.sorted { $0.key < $1.key }.flatMap { partition, users in
            stride(from: 0, to: users.count, by: Self.usersPerMessage).map { start in
                StrippedStateRedacted(
                    roomID: head.roomID,
                    roomVersion: head.version,
                    eventID: target,
                    redactionID: redactionID,
                    userIDs: Array(users[start...].prefix(Self.usersPerMessage))
                ).queued(for: partition)
            }
        }
    }

    private static var usersPerMessage: Int { 250 }

    /// Returns the users whose current invitation or knock contains a stored state event.
    private func usersWithCopy(
        of eventID: EventID,
        at slot: StateSlot,
        in roomID: RoomID
    ) throws -> Set<UserID> {
        guard let room = try rows.room(roomID), let placed = try rows.event(eventID, in: room),
            placed.event.redactedBy == nil
        else { return [] }
        // A member event is copied only into its own invitation. Any other event is copied until
        // the next event replaces it.
        var end = placed.position.next
        if slot.type != "m.room.member" {
            let (type, first) = (placed.event.type, end)
            end = .end
            try rows.scan(
                rows.keys.stateHistory(room.number, type, ""),
                from: rows.keys.stateHistory(room.number, type, "", first)
            ) { key, _ in
                if let next = key.u64() { end = StreamPosition(next) }
                return false
            }
        }
        var users: Set<UserID> = []
        try rows.scan(
            rows.keys.pendingMembers(room.number),
            from: rows.keys.pendingMember(room.number, placed.position),
            to: rows.keys.pendingMember(room.number, end)
        ) { _, value in
            users.insert(UserID(trusted: String(decoding: value, as: UTF8.self)))
            return true
        }
        return users
    }
}
