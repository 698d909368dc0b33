import ChangeFeeds
import Homeserver
import Keyspace
import MatrixModel
import MatrixRules
import Primitives
import Projections
import Sync
import Synchronization

/// What lists sort and choose rooms by, kept for all who are in them. Each card is good for as long as the feed
/// says that nothing happened in its room since.
final class RoomCards: Sendable {
    struct Nature: Sendable {
        /// Of the create event: a space has one.
        let type: ByteString?
        let isEncrypted: Bool
    }

    private struct Card: Sendable {
        /// Read at this log index of the room's partition.
        let index: LogIndex
        /// When something happened last that brings the room up.
        let bumpedAt: WallTime
        var nature: Nature?
    }

    /// Events passed over at most in search of the last that brings a room up.
    private static let rowsMax = 50
    private let kept = Mutex(RecentEntries<RoomID, Card>(max: 65_536))

    func removeAll() { kept.withLock { $0.removeAll() } }

    func bumpedAt(_ rows: RoomRows) throws -> WallTime {
        var rowsLeft = Self.rowsMax
        var bumpedAt: WallTime?
        try rows.timeline(from: .zero, to: .end, reverse: true) { passing in
            guard let glance = passing.glance, let time = glance.timestamp else { return true }
            rowsLeft -= 1
            bumpedAt = time
            return rowsLeft > 0 && !BumpingEvents.has(glance.typeText)
        }
        return bumpedAt ?? .zero
    }

    private func nature(_ rows: RoomRows) throws -> Nature {
        let content = try rows.currentState("m.room.create").flatMap {
            try? JSONDocument(parsing: $0.content).root
        }
        // No filter matches an over-long type, so the cache only needs to keep it over-long.
        let type = content?["type"]?.string?.utf8.prefix(identifierBytesMax + 1)
        return Nature(
            type: type.map { ByteString(String(decoding: $0, as: UTF8.self)) },
            isEncrypted: try rows.reader.state("m.room.encryption", in: rows.room) != nil
        )
    }

    /// The cards of one user's rooms, while one answer is made.
    final class Look {
        private let view: ReadView
        private let listening: FeedListening
        private let user: UserID
        private let standings: [RoomStanding]
        private let held: Set<PartitionID>
        /// By standing; made when first asked.
        private var cards: [Card?]?

        init(
            _ view: ReadView,
            _ listening: FeedListening,
            user: UserID,
            _ standings: [RoomStanding],
            held: Set<PartitionID>
        ) {
            self.view = view
            self.listening = listening
            self.user = user
            self.standings = standings
            self.held = held
        }

        func bumpedAt(_ number: Int) throws -> WallTime {
            let standing = standings[number]
            guard standing.membership == .join else {
                let row = try view.home(of: user).membership(user, standing.roomID)
                return row?.strippedState.map(\.originServerTimestamp).max() ?? .zero
            }
            return try card(number)?.bumpedAt ?? .zero
        }

        func nature(_ number: Int) throws -> Nature {
            if let known = try card(number)?.nature { return known }
            guard let rows = try rows(number) else { return Nature(type: nil, isEncrypted: false) }
            let nature = try view.service.opened.cards.nature(rows)
            if var card = try card(number) {
                card.nature = nature
                keep(card, number)
            }
            return nature
        }

        /// Nil where it cannot be read right now.
        private func rows(_ number: Int) throws -> RoomRows? {
            let standing = standings[number]
            guard !held.contains(standing.partition) else { return nil }
            do {
                return try view.rows(of: standing.roomID)
            } catch let failure as ReadFailure {
                throw SyncHeld(partition: standing.partition, cause: failure)
            }
        }

        private func card(_ number: Int) throws -> Card? {
            if cards == nil { cards = known() }
            if let known = cards?[number] { return known }
            guard let rows = try rows(number) else { return nil }
            let partition = standings[number].partition
            let card = Card(
                index: min(view.applied(partition), listening.bound(partition)),
                bumpedAt: try view.service.opened.cards.bumpedAt(rows)
            )
            keep(card, number)
            return card
        }

        private func keep(_ card: Card, _ number: Int) {
            cards?[number] = card
            view.service.opened.cards.kept.withLock { $0.keep(card, standings[number].roomID) }
        }

        /// Those in whose rooms nothing happened since.
        private func known() -> [Card?] {
            var cards = view.service.opened.cards.kept.withLock { kept in
                standings.map { kept.find($0.roomID) }
            }
            let numbers = cards.indices.filter { cards[$0] != nil }
            let activities = view.service.feed.activity(
                of: numbers.map {
                    (standings[$0].roomID, standings[$0].partition, cards[$0]!.index)
                }
            )
            for (number, activity) in zip(numbers, activities) where activity != .quiet {
                cards[number] = nil
            }
            return cards
        }
    }
}
