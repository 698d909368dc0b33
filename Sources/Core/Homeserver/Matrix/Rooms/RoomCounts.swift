import MatrixModel
import Primitives

/// How much current state a room has. Rows count it with each event, and so does the leader for what
/// is under way: neither reads a member list for it.
package struct RoomCounts: Hashable, Sendable {
    package private(set) var joined: UInt32
    package private(set) var invited: UInt32
    /// Who has a member event, and of them those whose first one was sent by somebody else.
    package private(set) var people: UInt32
    package private(set) var introduced: UInt32
    /// Bytes that member events hold, as they are stored.
    package private(set) var memberBytes: UInt64
    /// Other state events that say something: a key that was set to `{}` counts no more.
    package private(set) var entries: UInt32
    package private(set) var bytes: UInt64

    /// All of a room's other state is told to whoever comes in.
    package static let entriesMax: UInt32 = 5_000
    package static let bytesMax: UInt64 = 8 << 20
    /// Longest content of a member event.
    package static let memberContentMax = 8 << 10
    /// Strangers that may be invited or banned, beside ten for each who is in: no room that people use
    /// gets there.
    private static let introducedMax: UInt32 = 10_000
    /// Beside 1 KiB for each member event, which is more than a name, a picture and a reason take.
    private static let memberBytesMax: UInt64 = 32 << 20

    package init(
        joined: UInt32 = 0,
        invited: UInt32 = 0,
        people: UInt32 = 0,
        introduced: UInt32 = 0,
        memberBytes: UInt64 = 0,
        entries: UInt32 = 0,
        bytes: UInt64 = 0
    ) {
        self.joined = joined
        self.invited = invited
        self.people = people
        self.introduced = introduced
        self.memberBytes = memberBytes
        self.entries = entries
        self.bytes = bytes
    }

    /// `after` takes the place of `before` under its state key.
    mutating func replace(_ before: StoredEvent?, by after: StoredEvent) {
        if before == nil, after.type == "m.room.member" {
            people += 1
            if after.stateKey != ByteString(after.sender) { introduced += 1 }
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
            if event.saysSomething { change(&entries, by: 1) }
            return change(&bytes, by: size)
        }
        change(&memberBytes, by: size)
        switch membershipWord(event) {
        case "join": change(&joined, by: 1)
        case "invite": change(&invited, by: 1)
        default: break
        }
    }

    /// Why the room takes no such state event for want of space; nil when it does. What is there may
    /// always be replaced by less.
    func refusal(
        of draft: EventIntent,
        key: ByteString,
        by sender: UserID,
        over before: StoredEvent?
    ) -> MatrixError? {
        let new = UInt64(draft.content.count)
        let old = UInt64(before?.storedBytes ?? 0)
        guard draft.type == "m.room.member" else {
            let isMore = before?.saysSomething != true && draft.content.count > emptyObjectCount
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
        if before == nil, key != ByteString(sender), introduced >= Self.introducedMax + 10 * joined
        {
            return .limitReached(
                "This room has too many invited or banned users who have never joined it"
            )
        }
        guard new <= old || memberBytes + new <= Self.memberBytesMax + UInt64(people) << 10 else {
            return .tooLarge(
                "The member events of this room have reached their total size limit. Send a smaller event."
            )
        }
        return nil
    }

    func encode(into writer: inout ByteWriter) {
        writer.u32(joined)
        writer.u32(invited)
        writer.varint(UInt64(people))
        writer.varint(UInt64(introduced))
        writer.varint(memberBytes)
        writer.varint(UInt64(entries))
        writer.varint(bytes)
    }

    init(from reader: inout ByteReader) throws(DecodeError) {
        joined = try reader.u32()
        invited = try reader.u32()
        people = UInt32(clamping: try reader.varint())
        introduced = UInt32(clamping: try reader.varint())
        memberBytes = try reader.varint()
        entries = UInt32(clamping: try reader.varint())
        bytes = try reader.varint()
    }
}

private let emptyObjectCount = ContentParts.emptyObject.count

extension StoredEvent {
    /// Bytes of its content, as sealed as they are stored.
    var storedBytes: Int { clear.count + senderSealed.count + subjectSealed.count }

    fileprivate var saysSomething: Bool {
        redactedBy == nil && contentSize > UInt32(emptyObjectCount)
    }
}
