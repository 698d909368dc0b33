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

extension SectionBuilder {
    /// Returns the receipts since the start of the window, and the typing event.
    func ephemeral(_ head: RoomHeadRow) throws -> [[UInt8]] {
        let filter = filter.ephemeral
        guard !filter.matchesNothing, filter.permits(room: rows.roomID) else { return [] }
        let since = request.window.since ?? .zero
        var events: [[UInt8]] = []
        if filter.permits(type: "m.receipt"), head.lastReceipt > since {
            let receipts = try rows.reader.receipts(in: rows.room, since: since)
                .filter { $0.type != "m.read.private" || $0.userID == user }
            events += receiptEvents(receipts.map(ReceiptText.init))
        }
        if let typing = request.typing { events.append(typingEvent(typing)) }
        return events
    }

    func summary(_ head: RoomHeadRow) throws -> RoomSummary {
        var summary = RoomSummary(
            heroes: nil,
            joined: Int(head.counts.joined),
            invited: Int(head.counts.invited)
        )
        guard try !isNamed() else { return summary }
        let members = try firstMembers(RoomSummary.heroesMax)
        summary.heroes = RoomSummary.heroes(among: members, without: user)
        return summary
    }

    func isNamed() throws -> Bool {
        try hasText("m.room.name", "name") || hasText("m.room.canonical_alias", "alias")
    }

    /// Returns a list of members that contains the heroes for any reader.
    func heroCandidates() throws -> [(userID: UserID, isPresent: Bool)] {
        // One extra candidate is needed, because the reader is never their own hero.
        let most = RoomSummary.heroesMax + 1
        let members = try firstMembers(most)
        let present = Array(members.filter(\.isPresent).prefix(most))
        return present.count > 1
            ? present : present + members.filter { !$0.isPresent }.prefix(most)
    }

    private func hasText(_ type: ByteString, _ key: String) throws -> Bool {
        guard let event = try rows.currentState(type) else { return false }
        let content = try? JSONDocument(parsing: event.content).root
        return content?[key]?.string?.isEmpty == false
    }

    /// Returns members in the order of their first member event, until there are enough to choose
    /// heroes from.
    private func firstMembers(_ count: Int) throws -> [(userID: UserID, isPresent: Bool)] {
        var found: [(userID: UserID, isPresent: Bool)] = []
        var present = 0
        var seen: Set = [ByteString(user)]
        var rowsLeft = 1_000
        try rows.reader.rows(rows.reader.keys.stateLog(rows.room.number)) { _, change in
            rowsLeft -= 1
            if change.type == "m.room.member", seen.insert(change.stateKey).inserted {
                let current = try rows.reader.state(change.type, change.stateKey, in: rows.room)
                let membership = current.map { Membership(ofContent: $0.event.clear[...]) }
                let isPresent = membership == .join || membership == .invite
                if isPresent { present += 1 }
                found.append((UserID(trusted: change.stateKey.raw), isPresent))
            }
            return present < count && rowsLeft > 0
        }
        return found
    }
}
