import MatrixModel
import Primitives

extension RoomCounts {
    /// The limits on non-member state, all of which is sent to every user who joins.
    package static let entriesMax: UInt32 = 5_000
    package static let bytesMax: UInt64 = 8 << 20
    /// The maximum size of a member event's content, in bytes.
    package static let memberContentMax = 8 << 10
    /// The maximum number of users that others may add by invitation or ban, plus ten for each
    /// joined member. Ordinary rooms do not reach it.
    package static let addedByOthersMax: UInt32 = 10_000
    /// The maximum total size of member events, plus 1 KiB for each one, which is more than a
    /// display name, an avatar URL and a reason need.
    private static let memberBytesMax: UInt64 = 32 << 20

    /// Updates the counters when `after` replaces `before` under the same state key.
    mutating func replace(_ before: StoredEvent?, by after: StoredEvent) {
        if before == nil, after.type == "m.room.member" {
            members += 1
            if after.stateKey != ByteString(after.sender) { addedByOthers += 1 }
        }
        if let before { count(before, adds: false) }
        count(after, adds: true)
    }

    private mutating func count(_ event: StoredEvent, adds: Bool) {
        func change<Number: FixedWidthInteger>(_ number: inout Number, by amount: Number) {
            number = adds ? number &+ amount : number - min(number, amount)
        }
        let size = UInt64(event.storedBytes)
        guard event.type == "m.room.member" else {
            if event.hasContent { change(&entries, by: 1) }
            return change(&bytes, by: size)
        }
        change(&memberBytes, by: size)
        switch membershipValue(event) {
        case "join": change(&joined, by: 1)
        case "invite": change(&invited, by: 1)
        default: break
        }
    }

    /// Returns an error if a state event would exceed the room's limits, and otherwise nil.
    /// Existing state may always be replaced by something smaller.
    func refusal(
        of draft: EventIntent,
        key: ByteString,
        by sender: UserID,
        over before: StoredEvent?
    ) -> MatrixError? {
        let new = UInt64(draft.content.count)
        let old = UInt64(before?.storedBytes ?? 0)
        guard draft.type == "m.room.member" else {
            let isMore = before?.hasContent != true && draft.content.count > emptyObjectCount
            if isMore, entries >= Self.entriesMax {
                return .tooLarge("A room may have at most \(Self.entriesMax) state events")
            }
            guard new <= old || bytes - min(bytes, old) + new <= Self.bytesMax else {
                return .tooLarge(
                    "The state of a room must not be larger than \(Self.bytesMax) bytes"
                )
            }
            return nil
        }
        guard new <= Self.memberContentMax else {
            return .tooLarge(
                "The content of a member event must not be larger than \(Self.memberContentMax) bytes"
            )
        }
        if before == nil, key != ByteString(sender),
            addedByOthers >= Self.addedByOthersMax + 10 * joined
        {
            return .limitReached(
                "This room has too many invited or banned users who have never joined it"
            )
        }
        guard new <= old || memberBytes + new <= Self.memberBytesMax + UInt64(members) << 10 else {
            return .tooLarge(
                "The member events of this room have reached their total size limit. Send a smaller event."
            )
        }
        return nil
    }
}

private let emptyObjectCount = ContentParts.emptyObject.count

extension StoredEvent {
    /// The size of the stored content in bytes, including the encrypted parts.
    var storedBytes: Int { clear.count + senderSealed.count + subjectSealed.count }

    /// Whether the event is neither redacted nor empty.
    package var hasContent: Bool {
        redactedBy == nil && contentSize > UInt32(emptyObjectCount)
    }
}
