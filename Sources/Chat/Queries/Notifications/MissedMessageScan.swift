import Homeserver
package import MatrixModel
import MatrixRules
package import Primitives
import Projections
import Sync

/// The unread mentions or direct messages of one user in one room.
package struct MissedMessages: Sendable {
    package let newest: PushNotification
    package let count: Int
    /// Whether the room has at most two members, or the user is invited to a direct chat.
    package let isDirect: Bool
    /// The text of the newest message after its latest edit, or nil if it is encrypted.
    package let text: String?
}

/// A search for the mentions and direct messages that users have not read.
///
/// All users of one scan share the list of each room's recent messages. A quiet room therefore
/// costs a user one lookup in memory, and the default push rules are evaluated only for mentions.
package struct MissedMessageScan {
    private struct Candidate {
        let position: StreamPosition
        let receivedAt: WallTime
        /// Whether the message can count for a user who has the default push rules.
        let countsByDefault: Bool
        /// The words of a message without `m.mentions`, which also counts for the users it names.
        let words: WordFilter?
    }

    private struct Room {
        let since: WallTime
        var isDirect = false
        var row: RoomRow?
        /// Newest first.
        var candidates: [Candidate] = []
    }

    /// The number of a room's newest events that are examined.
    private static let rowsMax = 10_000
    /// The count of a room stops at this number.
    private static let countMax = 99

    private let end: WallTime
    private var rooms: [RoomID: Room] = [:]

    /// Creates a scan of the messages that were sent before `end`.
    package init(before end: WallTime) { self.end = end }

    /// Returns what a user has missed from `start` on, with the most recent room first.
    package mutating func missed(
        by userID: UserID,
        since start: WallTime,
        in view: ReadView
    ) throws -> [MissedMessages] {
        guard start < end, let reader = try view.pushUser(userID) else { return [] }
        var view = view
        view.unreadPool = UnreadBudget.Pool()
        let period = start..<end
        var found: [MissedMessages?] = []
        for (roomID, row) in try view.home(of: userID).memberships(userID) {
            if row.membership == Membership.invite.name {
                found.append(try invitation(at: row.position, to: roomID, of: reader, period, view))
            } else if row.membership == Membership.join.name {
                let room = try room(roomID, since: start, view)
                found.append(try messages(in: roomID, room, to: reader, period, view))
            }
        }
        return found.compactMap { $0 }.sorted { $0.newest.receivedAt > $1.newest.receivedAt }
    }

    private func invitation(
        at position: StreamPosition,
        to roomID: RoomID,
        of reader: PushUser,
        _ period: Range<WallTime>,
        _ view: ReadView
    ) throws -> MissedMessages? {
        guard let rows = try view.rows(of: roomID), let event = try rows.event(at: position),
            period.contains(event.receivedAt),
            (try? JSONValue(parsing: Array(event.content)))?["is_direct"] == true,
            let notification = try view.notification(of: event, in: rows, to: reader)
        else { return nil }
        return MissedMessages(newest: notification, count: 1, isDirect: true, text: nil)
    }

    private func messages(
        in roomID: RoomID,
        _ room: Room,
        to reader: PushUser,
        _ period: Range<WallTime>,
        _ view: ReadView
    ) throws -> MissedMessages? {
        guard let row = room.row, !room.candidates.isEmpty else { return nil }
        let rows = RoomRows(roomID, row, view.home(of: roomID), view.service.renderer)
        let recipient = RoomRecipient(reader.userID, reader.preferences.rules, in: rows)
        let candidates = try room.candidates.filter {
            try period.contains($0.receivedAt)
                && ($0.countsByDefault || !reader.hasDefaultRules
                    || recipient.mayBeNamed(in: $0.words, at: $0.position))
        }
        guard !candidates.isEmpty, let access = try view.roomAccess(to: roomID, as: reader.userID),
            access.isJoined, let head = try rows.reader.head(row)
        else { return nil }
        let unread = view.service.caches.unread
        let (preferences, context) = (reader.preferences, try unread.room(rows, head).push)
        let floor = try unread.readPositions(of: reader.userID, in: rows).floor
        let budget = UnreadBudget(drawingOn: view.unreadPool)
        var newest: (event: RenderedEvent, notification: PushNotification)?
        var read: ReadPositions?
        var count = 0
        for candidate in candidates where candidate.position.raw > floor && count < Self.countMax {
            guard let event = try rows.event(at: candidate.position), access.permits(event),
                let parsed = unread.events.parsed(event, in: rows)
            else { continue }
            let work = preferences.areDefaults ? 0 : preferences.rules.work(for: parsed)
            guard budget.spend(work + UnreadBudget.parsingWork(bytes: event.content.count)) else {
                break
            }
            let outcome = try recipient.evaluate(parsed, at: event.position, in: context)
            guard room.isDirect ? outcome.notifies : outcome.highlights,
                let notification = try view.notification(of: event, in: rows, to: reader)
            else { continue }
            // This step counts the room's unread events, so it runs only after a match.
            let positions = try read ?? view.readPositions(of: reader, in: rows)
            read = positions
            guard !positions.hasRead(event.position, thread: event.threadRoot) else { continue }
            newest = newest ?? (event, notification)
            count += 1
        }
        guard let newest else { return nil }
        let requester = Requester(userID: reader.userID, deviceID: DeviceID(trusted: ""))
        var bytesLeft = 0
        let text = try ReadView.text(
            of: newest.event,
            view.aggregation(access, requester),
            bytesLeft: &bytesLeft
        )
        return MissedMessages(
            newest: newest.notification,
            count: count,
            isDirect: room.isDirect,
            text: text?.body
        )
    }

    private mutating func room(
        _ roomID: RoomID,
        since start: WallTime,
        _ view: ReadView
    ) throws -> Room {
        if let known = rooms[roomID], known.since <= start { return known }
        var room = Room(since: start)
        guard let rows = try view.rows(of: roomID), let head = try rows.reader.head(rows.room)
        else { return room }
        room.row = rows.room
        room.isDirect = head.counts.joined <= 2
        var rowsLeft = Self.rowsMax
        let budget = UnreadBudget()
        try rows.timeline(from: head.expiredEnd, to: view.end(of: rows), reverse: true) { scanned in
            rowsLeft -= 1
            guard rowsLeft >= 0, let header = scanned.header, header.timelineTime ?? .zero >= start
            else { return false }
            guard let time = header.receivedAt, start <= time, time < end else { return true }
            if let candidate = Self.candidate(try scanned.renderUncached(), isDirect: room.isDirect)
            {
                room.candidates.append(candidate)
            }
            return budget.spend(scanned.byteCount)
        }
        rooms[roomID] = room
        return room
    }

    private static func candidate(_ event: RenderedEvent, isDirect: Bool) -> Candidate? {
        // Server notices have their own emails. Erased and redacted messages have no content.
        guard !event.isState, !event.sender.isServerNoticesUser,
            let content = try? JSONDocument(parsing: event.content).root,
            content["body"] != nil || isDirect && content["ciphertext"] != nil
        else { return nil }
        let mentions = content["m.mentions"]
        let words = mentions == nil ? content["body"]?.string.map(WordFilter.init) : nil
        return Candidate(
            position: StreamPosition(event.position),
            receivedAt: event.receivedAt,
            countsByDefault: isDirect || mentions?["user_ids"] != nil || mentions?["room"] != nil
                || words?.mayContain("@room") == true,
            words: words
        )
    }
}

extension ReadView {
    /// Returns the users in a partition who have an email address.
    package func usersWithEmail(in partition: PartitionID) throws -> [UserID] {
        let rows = reader(partition)
        return try rows.named(rows.keys.emailAddresses, as: UserID.self)
            .filter { !$0.row.ciphertext.isEmpty }.map(\.name)
    }

    /// Returns the time of the first restore or recovery after `time`, if there was one.
    package func firstRestoreTime(after time: WallTime) throws -> WallTime? {
        try reader(.control).restorations().map(\.at).filter { $0 > time }.min()
    }

    /// Returns the time of the last restore or quorum loss recovery, or zero if there was none.
    package func lastRestoreTime() throws -> WallTime {
        try reader(.control).restorations().last?.at ?? .zero
    }
}
