package import MatrixModel
package import Primitives

/// An immutable event in client format, without `room_id` and `unsigned`. It is decrypted and
/// serialised once, and then copied into many responses.
///
/// It contains decrypted content, so store it only in bounded caches.
package final class RenderedEvent: Sendable {
    /// `StreamPosition.raw` in the room's partition.
    package let position: UInt64
    package let eventID: EventID
    package let type: ByteString
    package let stateKey: ByteString?
    package let sender: UserID
    /// The event's `origin_server_ts`, which a bridge can choose.
    package let timestamp: WallTime
    /// The time at which the server accepted the event.
    package let receivedAt: WallTime
    /// A time that never decreases along the room's timeline, and is not before the other two.
    package let timelineTime: WallTime
    package let redacts: EventID?
    package let redactedBy: EventID?
    /// The root of the event's thread, taken from its own relation or from the event to which it
    /// relates.
    package let threadRoot: EventID?
    /// Whether the event itself specifies its thread.
    package let namesThread: Bool
    /// The sending device. Only that device receives `transactionID`.
    package let device: DeviceID?
    package let transactionID: ByteString?
    /// Whether the content key was destroyed or the content is corrupt. The content is then what a
    /// redaction would leave.
    package let isErased: Bool
    /// The members of the event's JSON object, without braces: `"content":{…},"event_id":…`.
    package let members: [UInt8]
    private let contentRange: Range<Int>

    package init(
        position: UInt64,
        eventID: EventID,
        type: ByteString,
        stateKey: ByteString?,
        sender: UserID,
        timestamp: WallTime,
        receivedAt: WallTime? = nil,
        timelineTime: WallTime? = nil,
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
        self.receivedAt = receivedAt ?? timestamp
        self.timelineTime = timelineTime ?? timestamp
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

    /// A copy with empty content, as if redacted, for users who ignore the sender.
    package var emptied: RenderedEvent {
        RenderedEvent(
            position: position,
            eventID: eventID,
            type: type,
            stateKey: stateKey,
            sender: sender,
            timestamp: timestamp,
            receivedAt: receivedAt,
            timelineTime: timelineTime,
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

    /// Returns whether the event is hidden because its sender is ignored. State events are never
    /// hidden.
    package func isUnwanted(ignoring users: Set<UserID>) -> Bool {
        !users.isEmpty && !isState && users.contains(sender)
    }

    /// The approximate memory usage in bytes.
    package var cost: Int { members.count + 480 }
}
