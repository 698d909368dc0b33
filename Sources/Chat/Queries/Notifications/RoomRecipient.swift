import MatrixModel
import MatrixRules
import Primitives
import Sync

/// An evaluator of one user's push rules for the events of one room.
///
/// An event is matched against the display name that the user had when the event was sent, so a new
/// name changes no earlier notification. The name is read only if an event needs it.
final class RoomRecipient {
    /// The user's names after one member event.
    struct Names {
        let position: UInt64
        let recipient: PushRecipient

        init(of userID: UserID, in member: RenderedEvent?) {
            position = member?.position ?? 0
            recipient = PushRecipient(userID, displayName: member?.text(.displayName))
        }
    }

    private let userID: UserID
    private let rules: PushRuleSet
    private let rows: RoomRows
    /// The names after the user's last member event, if they have been read.
    private(set) var current: Names?
    private var earlier: (names: Names, end: UInt64)?

    init(_ userID: UserID, _ rules: PushRuleSet, in rows: RoomRows, current: Names? = nil) {
        self.userID = userID
        self.rules = rules
        self.rows = rows
        self.current = current
    }

    func evaluate(_ event: PushEvent, at position: UInt64, in room: PushRoom) throws -> PushOutcome
    {
        let recipient =
            try rules.needsNames(for: event) ? recipient(at: position) : PushRecipient(userID)
        return rules.evaluate(event, in: room, for: recipient)
    }

    /// Returns false if the event at `position`, which has these words, does not name the user.
    func mayBeNamed(in words: WordFilter?, at position: StreamPosition) throws -> Bool {
        try words.map { try recipient(at: position.raw).mayBeNamed(in: $0) } ?? false
    }

    private func recipient(at position: UInt64) throws -> PushRecipient {
        if current == nil {
            current = Names(
                of: userID,
                in: try rows.currentState("m.room.member", ByteString(userID))
            )
        }
        if let current, current.position < position { return current.recipient }
        if let earlier, earlier.names.position < position, position <= earlier.end {
            return earlier.names.recipient
        }
        let end = StreamPosition(position)
        let found = Names(
            of: userID,
            in: try rows.state("m.room.member", ByteString(userID), before: end)
        )
        earlier = (found, position)
        return found.recipient
    }
}
