package import Homeserver
import Keyspace
package import MatrixModel
import MatrixRules
package import Primitives
import Projections
import Sync

/// Somebody whom events may notify, and what they want to hear.
package struct PushReader: Sendable {
    package let userID: UserID
    let wishes: AccountCache.Wishes
}

/// One event that notifies one user. It may wait for days, so it holds nothing that a key has opened of the event.
package struct PushNotice: Sendable {
    package let userID: UserID
    package let roomID: RoomID
    /// The room's.
    package let partition: PartitionID
    package let position: StreamPosition
    package let eventID: EventID
    package let type: ByteString
    package let sender: UserID
    package let timestamp: WallTime
    package let tweaks: [JSONValue.Member]
    package let highlights: Bool
    /// The user is invited by it.
    package let isInvitation: Bool
    let thread: EventID?

    init(_ event: RenderedEvent, _ outcome: PushOutcome, to userID: UserID, in rows: RoomRows) {
        self.userID = userID
        roomID = rows.roomID
        partition = rows.reader.partition
        position = StreamPosition(event.position)
        eventID = event.eventID
        type = event.type
        sender = event.sender
        timestamp = event.timestamp
        tweaks = outcome.tweaks
        highlights = outcome.highlights
        isInvitation = event.type == "m.room.member" && event.stateKey == ByteString(userID)
        thread = event.threadRoot
    }
}

package struct PushDetails: Sendable {
    package let senderName: String?
    package let roomName: String?
    /// A JSON object; empty where it cannot be read.
    package let content: [UInt8]
}

extension RoomRows {
    /// As push rules see somebody in this room. Their name there is asked for by own rules only.
    func recipient(_ userID: UserID, _ wishes: AccountCache.Wishes) throws -> PushRecipient {
        guard !wishes.areDefaults,
            let member = try currentState("m.room.member", ByteString(userID))
        else {
            return PushRecipient(userID)
        }
        let content = try? JSONDocument(parsing: member.content).root
        let name = content?["displayname"]?.string
        return PushRecipient(userID, displayName: name)
    }
}

extension ReadView {
    /// Nil for an account that is no more.
    package func pushReader(_ userID: UserID) throws -> PushReader? {
        guard let account = try home(of: userID).account(userID), !account.isDeactivated else {
            return nil
        }
        return PushReader(userID: userID, wishes: try wishes(of: userID))
    }

    /// Locked people are told of nothing: it waits for them.
    package func isLocked(_ userID: UserID) throws -> Bool {
        try home(of: userID).account(userID)?.locks.isEmpty == false
    }

    /// Rooms whose events may notify somebody.
    package func pushRooms(of userID: UserID) throws -> [RoomID] { try rooms(of: userID) }

    /// Whether somebody is in a room, by the room's own word.
    package func isMember(_ userID: UserID, of roomID: RoomID) throws -> Bool {
        guard let rows = try rows(of: roomID) else { return false }
        let own = try rows.reader.state("m.room.member", ByteString(userID), in: rows.room)
        return own.map { Membership(ofContent: $0.event.clear[...]) == .join } ?? false
    }

    /// How people call whom and where an event comes from, and what it says by now.
    package func details(of notice: PushNotice) -> PushDetails {
        let room = try? rows(of: notice.roomID)
        func word(_ type: ByteString, _ stateKey: ByteString, _ name: String) -> String? {
            guard let event = try? room?.currentState(type, stateKey) else { return nil }
            return (try? JSONDocument(parsing: event.content).root)?[name]?.string
        }
        let said = try? room?.event(at: notice.position)
        return PushDetails(
            senderName: word("m.room.member", ByteString(notice.sender), "displayname"),
            roomName: word("m.room.name", "", "name"),
            content: said.map { Array($0.content) } ?? []
        )
    }

    /// Whom one event notifies.
    /// - Parameter readers: They are in the room, or invited by the event.
    /// - Returns: Also who sent it: they have read what was said before.
    package func notices(
        of position: StreamPosition,
        in roomID: RoomID,
        to readers: [PushReader]
    ) throws -> (sender: UserID, notices: [PushNotice])? {
        guard let rows = try rows(of: roomID), let event = try rows.event(at: position) else {
            return nil
        }
        return (event.sender, try readers.compactMap { try notice(of: event, in: rows, to: $0) })
    }

    private func notice(
        of event: RenderedEvent,
        in rows: RoomRows,
        to reader: PushReader
    ) throws -> PushNotice? {
        guard event.redactedBy == nil, event.sender != reader.userID,
            !reader.wishes.ignored.contains(event.sender),
            let head = try rows.reader.head(rows.room),
            let judged = service.opened.unread.events.parsed(event, in: rows)
        else { return nil }
        let outcome = reader.wishes.rules.evaluate(
            judged,
            in: try service.opened.unread.room(rows, head).push,
            for: try rows.recipient(reader.userID, reader.wishes)
        )
        return outcome.notifies ? PushNotice(event, outcome, to: reader.userID, in: rows) : nil
    }

    /// What notifies somebody in the rooms they are in and has yet to be told to one of their pushers, in the order
    /// of each partition.
    ///
    /// - Parameters:
    ///   - pushed: Up to where the pusher was told of each partition.
    ///   - time: Older events are not told any more.
    package func missedNotices(
        to reader: PushReader,
        after pushed: [PartitionID: StreamPosition],
        since time: WallTime
    ) throws -> [PushNotice] {
        var found: [PushNotice] = []
        for roomID in try rooms(of: reader.userID) {
            guard let counts = try unread(of: reader, in: roomID), counts.total.notifications > 0,
                let rows = try rows(of: roomID)
            else { continue }
            let floor = pushed[rows.reader.partition]?.next ?? .zero
            var left = min(settings.pageRowsMax, 1_000)
            try rows.timeline(from: floor, to: end(of: rows), reverse: true) { passing in
                left -= 1
                let event = try passing.render()
                guard event.timestamp >= time, left > 0 else { return false }
                if let notice = try notice(of: event, in: rows, to: reader),
                    try isUnread(notice, by: reader)
                {
                    found.append(notice)
                }
                return true
            }
        }
        for (roomID, row) in try home(of: reader.userID).memberships(reader.userID)
        where row.membership == Membership.invite.word {
            let floor = pushed[row.roomPartition] ?? .zero
            guard row.position > floor else { continue }
            let said = try notices(of: row.position, in: roomID, to: [reader])
            found += said?.notices.filter { $0.timestamp >= time } ?? []
        }
        return found.sorted { ($0.partition, $0.position) < ($1.partition, $1.position) }
    }

    /// Whether it is still news to whom it notifies: they may have read it elsewhere meanwhile.
    package func isUnread(_ notice: PushNotice, by reader: PushReader) throws -> Bool {
        if notice.isInvitation {
            guard let noted = try noted(notice) else { return true }
            return noted.position == notice.position && noted.membership == Membership.invite.word
        }
        guard !reader.wishes.ignored.contains(notice.sender),
            try isMember(reader.userID, of: notice.roomID),
            let rows = try rows(of: notice.roomID),
            try rows.event(at: notice.position)?.redactedBy == nil
        else { return false }
        return try !readPositions(of: reader, in: rows).hasRead(
            notice.position.raw,
            thread: notice.thread
        )
    }

    /// What an account knows of a room since an invitation; nil while it has yet to hear of that.
    private func noted(_ invitation: PushNotice) throws -> MembershipRow? {
        let row = try home(of: invitation.userID).membership(
            invitation.userID,
            invitation.roomID
        )
        return row.flatMap { $0.position < invitation.position ? nil : $0 }
    }

    /// Returns how far `reader` has read a room. Sending an event counts as reading up to it.
    func readPositions(of reader: PushReader, in rows: RoomRows) throws -> ReadPositions {
        // Counting finds out what they said.
        _ = try unread(of: reader, in: rows.roomID)
        return try service.opened.unread.readPositions(of: reader.userID, in: rows)
    }

    /// How many events of a room notify somebody who is in it and has not read them.
    package func unreadCount(of reader: PushReader, in roomID: RoomID) throws -> Int {
        try unread(of: reader, in: roomID)?.total.notifications ?? 0
    }

    /// Rooms that somebody is invited to by others than those they ignore.
    /// - Parameter notice: What they are told of now: it counts, though their account may not know of it yet.
    package func invitationCount(
        of reader: PushReader,
        with notice: PushNotice?
    ) throws -> Int {
        let known = try home(of: reader.userID).memberships(reader.userID).count {
            $0.row.membership == Membership.invite.word
                && !reader.wishes.ignored.contains($0.row.sender)
        }
        guard let notice, notice.isInvitation, try noted(notice) == nil else { return known }
        return known + 1
    }

    private func unread(of reader: PushReader, in roomID: RoomID) throws -> UnreadCounts? {
        guard let rows = try rows(of: roomID), let head = try rows.reader.head(rows.room),
            let own = try rows.reader.state(
                "m.room.member",
                ByteString(reader.userID),
                in: rows.room
            ),
            Membership(ofContent: own.event.clear[...]) == .join
        else { return nil }
        let unread = service.opened.unread
        return try unread.count(
            for: reader.userID,
            reader.wishes,
            in: rows,
            try unread.room(rows, head),
            lastReceipt: head.lastReceipt,
            member: own.position.raw,
            end: end(of: rows),
            pool: unreadPool
        )
    }

    /// Whose receipts of a room changed at a log index or later.
    package func readers(of roomID: RoomID, since index: LogIndex) throws -> Set<UserID> {
        guard index > .zero, let rows = try rows(of: roomID) else { return [] }
        let before = LogIndex(index.raw - 1)
        return Set(try rows.reader.receipts(in: rows.room, since: before).map(\.userID))
    }

    // MARK: Pushers

    /// A pusher with what its client said of it, a JSON object.
    package struct Pusher: Sendable {
        package let id: PusherID
        package let deviceID: DeviceID
        package let setAt: WallTime
        package let content: [UInt8]
    }

    package func pushers(of userID: UserID) throws(MatrixError) -> [Pusher] {
        try answering {
            try home(of: userID).pushers(of: userID).compactMap { id, row in
                try opener.open(row.sealed, for: .pusher(userID, id)).map {
                    Pusher(id: id, deviceID: row.deviceID, setAt: row.setAt, content: $0)
                }
            }
        }
    }

    /// Everybody who has this very pusher.
    package func owners(of pusher: PusherID) throws(MatrixError) -> [UserID] {
        try answering { try served.flatMap { try reader($0).owners(of: pusher) } }
    }

    /// Users of an account partition who have pushers.
    package func usersWithPushers(in partition: PartitionID) throws -> [UserID] {
        try reader(partition).usersWithPushers()
    }

    package func pushed(
        to pusher: PusherID,
        of userID: UserID
    ) throws -> [PartitionID: StreamPosition] {
        try home(of: userID).pushed(to: pusher, of: userID)
    }
}
