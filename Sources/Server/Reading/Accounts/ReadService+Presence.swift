import ChangeFeeds
import Homeserver
package import MatrixModel
import MatrixRules
import Primitives
import Projections
import Sync

extension ReadService {
    /// Carries who is there to other nodes and to those who wait for it. To be called about once a second; reads rows.
    package func turnPresence() {
        guard let presence else { return }
        let rung = presence.turn(
            rooms: { try? self.view().rooms(of: $0) },
            acquaintances: { (try? self.view().acquaintances(of: $0)) ?? [] }
        )
        feed.ring(rung)
    }
}

extension ReadView {
    /// `GET /presence/{userId}/status`, for themselves and those who share a room with them. Whoever shares none learns
    /// not even whether there is such a person.
    package func presence(
        of userID: UserID,
        by requester: Requester
    ) throws(MatrixError) -> [UInt8] {
        try answering {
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
                service.presence?.seen(userID)
                ?? PresenceEvent(userID.raw, .offline, activeAgo: nil, status: "")
            var writer = JSONWriter()
            seen.writeContent(into: &writer)
            return writer.finish()
        }
    }

    private static var acquaintancesMax: Int { 200 }
    private static var acquaintancesOfRoomMax: Int { 50 }

    /// Some of the people who share a room with somebody: of large rooms a few.
    fileprivate func acquaintances(of userID: UserID) throws -> [UserID] {
        var found: Set<UserID> = []
        for roomID in try rooms(of: userID) where found.count < Self.acquaintancesMax {
            guard let room = try rows(of: roomID) else { continue }
            var looked = 0
            try room.reader.states(of: room.room, type: "m.room.member") { member in
                if let key = member.event.stateKey,
                    Membership(ofContent: member.event.clear[...]) == .join
                {
                    found.insert(UserID(trusted: key.raw))
                }
                looked += 1
                return looked < Self.acquaintancesOfRoomMax
            }
        }
        return Array(found)
    }
}

extension SyncFetch {
    /// Others' presence, as far as it changed and the filter wants it.
    /// - Returns: What the client knows of it then, and whether there is more to tell.
    func addPresence(
        _ plan: SyncPlan,
        to body: inout SyncBody
    ) throws -> (mark: PresenceMark?, hasMore: Bool) {
        let wanted = filter.presence
        guard let presence = view.service.presence, !wanted.isClosed,
            wanted.permits(type: "m.presence")
        else { return (since?.presence, false) }
        var newRooms: [RoomID] = []
        for room in plan.rooms where since != nil {
            guard case .join(since: nil, _) = room.section else { continue }
            newRooms.append(account.standings[room.standing].roomID)
        }
        let news = try presence.news(
            for: user,
            since: since?.presence,
            newRooms: newRooms,
            rooms: {
                // A glance ends here. The rows may be newer than this look's, and their changes not be heard again.
                _ = try view.rooms(of: user)
                return try view.service.view().rooms(of: user)
            }
        )
        let events = news.people.filter {
            let sender = UserID(trusted: $0.userID)
            return wanted.permits(sender: sender) && !account.wishes.ignored.contains(sender)
        }
        body.add(presence: events.map(\.bytes), isNews: news.isNews)
        return (news.place, news.hasMore)
    }
}
