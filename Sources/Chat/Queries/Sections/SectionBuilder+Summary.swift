import Homeserver
import MatrixModel
import MatrixRules
import Primitives
import Projections
import Sync

/// Builds the receipts, the typing event and the room summary of a room's sync section.
extension ReceiptText {
    init(_ receipt: Receipt) {
        self.init(
            eventID: receipt.eventID,
            type: receipt.type,
            userID: receipt.userID,
            thread: receipt.thread,
            timestamp: receipt.timestamp
        )
    }
}

extension RoomRows {
    /// Returns whether the room has a name or a canonical alias.
    func isNamed() throws -> Bool { try text(.name) != nil || text(.alias) != nil }
}

extension SectionBuilder {
    /// Returns the receipts since the start of the window, and the typing event.
    func ephemeral(_ head: RoomHeadRow) throws -> [[UInt8]] {
        let since = request.window.since ?? .zero
        var events = head.lastReceipt > since ? try visibleReceipts(since: since) : []
        if let typing = request.typing { events.append(typingEvent(typing)) }
        return events.isEmpty ? events : filter.ephemeral.limited(events)
    }

    /// Returns the `m.receipt` events that the reader may see and has asked for.
    private func visibleReceipts(since: LogIndex) throws -> [[UInt8]] {
        let filter = filter.ephemeral
        guard filter.permits(ephemeral: "m.receipt", in: rows.roomID) else { return [] }
        let initial = isNew ? try rows.initialReceipts() : nil
        if filter.senders == nil, filter.notSenders.isEmpty,
            let shared = initial?.sharedEvents(for: user)
                ?? tail?.receipts.sharedEvents(since: since, for: user)
        {
            return shared
        }
        let all =
            try initial?.visible(to: user, in: rows)
            ?? rows.reader.receipts(in: rows.room, since: since)
        let visible = all.filter {
            (!$0.isPrivate || $0.userID == user) && filter.permits(sender: $0.userID)
        }
        return receiptEvents(visible.map(ReceiptText.init))
    }

    /// Returns whether the reader set a receipt in the window, which can change the unread counts.
    func hasOwnReceipt(_ head: RoomHeadRow) throws -> Bool {
        guard let since = request.window.since, head.lastReceipt > since else { return false }
        return try tail?.receipts.contains(user, since: since)
            ?? rows.reader.receipts(in: rows.room, since: since).contains { $0.userID == user }
    }

    /// Returns whether messages that the reader had not read have expired since the token, in
    /// which case the reader needs new unread counts.
    func hasExpiredUnread(_ head: RoomHeadRow) throws -> Bool {
        guard let since = request.window.since, head.lastExpiry > since else { return false }
        if head.lastEarlyExpiry > since { return true }
        let receipts = try rows.reader.receipts(of: user, in: rows.room)
        return !receipts.contains {
            $0.thread.isEmpty && StreamPosition($0.position).next >= head.expiredEnd
        }
    }

    /// Returns whether the page redacts an event that the room's name or avatar depends on.
    func redactsSummary(_ page: TimelinePage) throws -> Bool {
        try page.events.contains { redaction in
            guard let target = try redaction.redacts.flatMap(rows.event) else { return false }
            return target.isState && TimelinePage.describesRoom(target.type)
        }
    }

    func summary(_ head: RoomHeadRow) throws -> RoomSummary {
        var summary = RoomSummary(
            heroes: nil,
            joined: Int(head.counts.joined),
            invited: Int(head.counts.invited)
        )
        guard try !isNamed() else { return summary }
        let members =
            try rows.copy?.state.heroCandidates
            ?? rows.firstMembers(RoomSummary.heroesMax, without: user)
        summary.heroes = RoomSummary.heroes(among: members, without: user)
        return summary
    }

    func isNamed() throws -> Bool { try tail?.isNamed ?? rows.isNamed() }
}

/// A user who has a member event, from whom a client may derive the room's name.
typealias HeroCandidate = (userID: UserID, isPresent: Bool)

extension Membership {
    /// Whether a user with this membership is preferred as a hero.
    var isPresent: Bool { self == .join || self == .invite }
}

extension RoomRows {
    /// Returns a short list of members that contains the heroes for any reader.
    ///
    /// - Parameter all: The members in the order of their first member event, if they are known.
    func heroCandidates(among all: [HeroCandidate]?) throws -> [HeroCandidate] {
        // One extra candidate is needed, because the reader is never their own hero.
        let most = RoomSummary.heroesMax + 1
        let members = try all ?? firstMembers(most, without: .anonymous)
        let present = Array(members.filter(\.isPresent).prefix(most))
        return present.count > 1
            ? present : present + members.filter { !$0.isPresent }.prefix(most)
    }

    private static var memberRowsMax: Int { 1_000 }

    /// Returns members in the order of their first member event, until there are enough to choose
    /// heroes from.
    fileprivate func firstMembers(_ count: Int, without user: UserID) throws -> [HeroCandidate] {
        var found: [HeroCandidate] = []
        var present = 0
        var seen: Set = [ByteString(user)]
        var rowsLeft = Self.memberRowsMax
        try reader.rows(reader.keys.stateLog(room.number)) { _, change in
            rowsLeft -= 1
            if change.type == "m.room.member", seen.insert(change.stateKey).inserted {
                let current = try reader.state(change.type, change.stateKey, in: room)
                let membership = current.map { Membership(ofContent: $0.event.clear[...]) }
                let isPresent = membership?.isPresent == true
                if isPresent { present += 1 }
                found.append((UserID(trusted: change.stateKey.raw), isPresent))
            }
            return present < count && rowsLeft > 0
        }
        guard present < count, rowsLeft == 0 else { return found }
        return try found + laterMembers(count, excluding: seen)
    }

    /// Returns members from the current state, for a room whose state history is too long to scan.
    /// They are in the order of their current member events.
    private func laterMembers(
        _ count: Int,
        excluding seen: Set<ByteString>
    ) throws -> [HeroCandidate] {
        var found: [(position: StreamPosition, userID: UserID, isPresent: Bool)] = []
        var present = 0
        try reader.states(of: room, type: "m.room.member") { member in
            guard let key = member.event.stateKey, !seen.contains(key) else { return true }
            let isPresent = Membership(ofContent: member.event.clear[...]).isPresent
            if isPresent { present += 1 }
            if isPresent || found.count < Self.memberRowsMax {
                found.append((member.position, UserID(trusted: key.raw), isPresent))
            }
            return present < count || found.count < Self.memberRowsMax
        }
        return found.sorted { $0.position < $1.position }.map { ($0.userID, $0.isPresent) }
    }
}
