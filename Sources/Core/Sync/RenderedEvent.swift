package import MatrixModel
package import Primitives

/// One event as clients see it, apart from `room_id` and `unsigned`: opened and written once,
/// spliced into many answers. Immutable; holds opened content, so it lives in bounded caches only.
package final class RenderedEvent: Sendable {
    /// `StreamPosition.raw` in the room's partition.
    package let position: UInt64
    package let eventID: EventID
    package let type: ByteString
    package let stateKey: ByteString?
    package let sender: UserID
    package let timestamp: WallTime
    package let redacts: EventID?
    package let redactedBy: EventID?
    /// Of the thread that it is in, if not by its own word then by that of what it relates to.
    package let threadRoot: EventID?
    /// It says itself which thread it is in.
    package let namesThread: Bool
    /// Who sent it by which transaction: told to that device only.
    package let device: DeviceID?
    package let transactionID: ByteString?
    /// The key it was sealed under is gone, or it is damaged: the content is what redaction would leave.
    package let isErased: Bool
    /// The members of the event's object, without braces: `"content":{…},"event_id":…`.
    package let members: [UInt8]
    private let contentRange: Range<Int>

    package init(
        position: UInt64,
        eventID: EventID,
        type: ByteString,
        stateKey: ByteString?,
        sender: UserID,
        timestamp: WallTime,
        redacts: EventID?,
        redactedBy: EventID?,
        threadRoot: EventID?,
        namesThread: Bool,
        device: DeviceID?,
        transactionID: ByteString?,
        isErased: Bool,
        content: [UInt8]
    ) {
        self.position = position
        self.eventID = eventID
        self.type = type
        self.stateKey = stateKey
        self.sender = sender
        self.timestamp = timestamp
        self.redacts = redacts
        self.redactedBy = redactedBy
        self.threadRoot = threadRoot
        self.namesThread = namesThread
        self.device = device
        self.transactionID = transactionID
        self.isErased = isErased
        var bytes: [UInt8] = []
        bytes.reserveCapacity(content.count + 240)
        bytes.append(ascii: "\"content\":")
        contentRange = bytes.count..<bytes.count + content.count
        bytes += content
        bytes.append(ascii: ",\"event_id\":")
        bytes.appendJSONString(eventID.raw)
        bytes.append(ascii: ",\"origin_server_ts\":")
        bytes.appendDecimal(Int64(clamping: timestamp.milliseconds))
        if let redacts, redactedBy == nil {
            bytes.append(ascii: ",\"redacts\":")
            bytes.appendJSONString(redacts.raw)
        }
        bytes.append(ascii: ",\"sender\":")
        bytes.appendJSONString(sender.raw)
        if let stateKey {
            bytes.append(ascii: ",\"state_key\":")
            bytes.appendJSONString(stateKey.raw)
        }
        bytes.append(ascii: ",\"type\":")
        bytes.appendJSONString(type.raw)
        members = bytes
    }

    /// As if it had been redacted, for whoever ignores its sender.
    package var emptied: RenderedEvent {
        RenderedEvent(
            position: position,
            eventID: eventID,
            type: type,
            stateKey: stateKey,
            sender: sender,
            timestamp: timestamp,
            redacts: nil,
            redactedBy: redactedBy,
            threadRoot: threadRoot,
            namesThread: namesThread,
            device: nil,
            transactionID: nil,
            isErased: isErased,
            content: Array("{}".utf8)
        )
    }

    package var content: ArraySlice<UInt8> { members[contentRange] }
    package var isState: Bool { stateKey != nil }

    /// A user who is ignored is heard no more, but for the state that they set.
    package func isUnwanted(ignoring users: Set<UserID>) -> Bool {
        !users.isEmpty && !isState && users.contains(sender)
    }

    /// Roughly what this takes in memory, in bytes.
    package var cost: Int { members.count + 480 }
}
