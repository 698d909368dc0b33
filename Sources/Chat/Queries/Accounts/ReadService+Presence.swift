import ChangeFeeds
import Homeserver
package import MatrixModel
import MatrixRules
import Primitives
import Projections
import Sync

/// Propagates presence changes, and serves presence to requests and syncs.
extension ReadService {
    /// Propagates presence to other nodes and wakes the syncs that wait for it. Call this about
    /// once a second. It reads the state store.
    package func tickPresence() {
        guard let presence else { return }
        let toWake = presence.tick(
            rooms: { try? self.view().rooms(of: $0) },
            usersSharingRooms: { (try? self.view().contacts(of: $0)) ?? [] }
        )
        feed.notify(toWake)
    }
}

extension ReadView {
    /// Serves `GET /presence/{userId}/status` to the user and to users who share a room with them.
    /// Other requesters cannot even find out whether the user exists.
    package func presence(
        of userID: UserID,
        by requester: Requester
    ) throws(MatrixError) -> [UInt8] {
        try mappingErrors {
            if userID != requester.userID {
                let theirs = Set(try rooms(of: userID))
                guard !theirs.isEmpty,
                    try rooms(of: requester.userID).contains(where: { theirs.contains($0) })
                else {
                    throw MatrixError.forbidden(
                        "You do not have permission to see this user's presence"
                    )
                }
            }
            let seen =
                service.presence?.currentPresence(userID)
                ?? PresenceEvent(userID, .offline, activeAgo: nil, status: "")
            var writer = JSONWriter()
            seen.writeContent(into: &writer)
            return writer.finish()
        }
    }

    private static var contactsMax: Int { 200 }
    private static var contactsPerRoomMax: Int { 50 }

    /// Returns a sample of the users who share a room with `userID`. Large rooms contribute only a
    /// few.
    fileprivate func contacts(of userID: UserID) throws -> [UserID] {
        var found: Set<UserID> = []
        for roomID in try rooms(of: userID) where found.count < Self.contactsMax {
            guard let room = try rows(of: roomID) else { continue }
            var scanned = 0
            try room.reader.states(of: room.room, type: "m.room.member") { member in
                if let key = member.event.stateKey,
                    Membership(ofContent: member.event.clear[...]) == .join
                {
                    found.insert(UserID(trusted: key.raw))
                }
                scanned += 1
                return scanned < Self.contactsPerRoomMax
            }
        }
        return Array(found)
    }
}

extension SyncFetch {
    /// Adds the presence changes that pass the filter. Call this after adding everything else.
    ///
    /// - Returns: The client's new presence cursor.
    func addPresence(
        _ plan: SyncPlan,
        _ device: DeviceSection,
        to body: inout SyncBody
    ) throws -> PresenceCursor? {
        let wanted = filter.presence
        guard let presence = view.service.presence, !wanted.matchesNothing,
            wanted.permits(type: "m.presence")
        else { return since?.presence }
        var newRooms: [RoomID] = []
        for room in plan.rooms where since != nil {
            guard case .join(since: nil, _) = room.section else { continue }
            newRooms.append(account.memberships[room.roomMembership].roomID)
        }
        let hasOtherUpdates = !body.isEmpty || !device.isEmpty
        var updates = try presence.updates(
            for: user,
            since: since?.presence,
            newRooms: newRooms,
            in: hasOtherUpdates ? .withOtherUpdates : sync.mayWait ? .longPoll : .immediate,
            rooms: {
                // This read makes a memory-only pass fail. The rooms are then read from a new view,
                // because the rows may be newer than this pass's view and their changes would not
                // be reported again.
                _ = try view.rooms(of: user)
                return try view.service.view().rooms(of: user)
            }
        )
        guard !updates.events.isEmpty else { return updates.cursor }
        // A presence event has about this many bytes.
        try view.eventLoopBudget?.spend(updates.events.count * 200)
        let ignored = account.preferences.ignored
        if wanted.senders != nil || !wanted.notSenders.isEmpty || !ignored.isEmpty {
            updates.events.removeAll {
                let sender = $0.published.event.userID
                return !wanted.permits(sender: sender) || ignored.contains(sender)
            }
        }
        if let limit = wanted.limit { updates.events = updates.events.suffix(limit) }
        body.add(presence: updates.serializedEvents(), endsLongPoll: updates.endsLongPoll)
        return updates.cursor
    }
}
