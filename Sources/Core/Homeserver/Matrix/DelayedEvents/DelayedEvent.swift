package import Encryption
package import MatrixModel
package import Primitives

/// An event that the server sends for a user after a delay, unless the user restarts or cancels the
/// delay first. It is stored only in encrypted form.
///
/// The row is in the partition of the sender's account, and needs both the room key and the user
/// key. One log entry deletes the row and queues the ciphertext for the room, so the event is sent
/// once. A redaction does not remove the copy in that log, which stays until truncation.
///
/// Restarts of a delay of up to 60 seconds are not logged, because each participant of a call sends
/// 720 of them in an hour.
///
/// - SeeAlso: MSC4140, and `Specs/Reference/MatrixBehaviour.md`, "Delayed events".
package struct DelayedEvent: Versioned {
    /// The longest delay, which is 24 hours.
    package static let delayMillisecondsMax = millisecondsPerDay
    /// The time after scheduling during which the delay can be restarted, which is 7 days.
    package static let restartMillisecondsMax = 7 * delayMillisecondsMax
    /// The maximum number of pending delayed events of one user.
    package static let perUserMax = 100
    /// The maximum total size of one user's pending delayed events, in bytes.
    package static let bytesPerUserMax = 256 << 10

    /// The command that the room decides when the delay has passed.
    package var send: SendEvent
    /// For a state event, the event that had the same type and state key at the time of scheduling.
    package var replaces: EventID?
    /// The time of scheduling. Only version 2 of the plaintext has it, and no command does.
    package var scheduledAt: WallTime?

    package init(_ send: SendEvent, replaces: EventID? = nil) {
        self.send = send
        self.replaces = replaces
    }

    package func encode(into writer: inout ByteWriter) {
        writer.u8(SendEvent.version)
        send.encode(into: &writer)
        writer.optional(replaces)
    }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        let version = try reader.u8()
        send = try SendEvent.read(version, from: &reader)
        replaces = try reader.optionalString()
    }

    /// The bytes that are encrypted, in the oldest version that can express the event.
    package var plaintext: [UInt8] {
        var writer = ByteWriter()
        writer.u8(scheduledAt == nil ? 1 : 2)
        encode(into: &writer)
        if let scheduledAt { writer.varint(scheduledAt) }
        return writer.bytes
    }

    /// Decodes `plaintext`.
    package init(plaintext: [UInt8]) throws(DecodeError) {
        var reader = ByteReader(plaintext)
        let version = try reader.u8()
        guard version == 1 || version == 2 else { throw .unknownVersion(UInt64(version)) }
        try self.init(from: &reader)
        if version == 2 { scheduledAt = try reader.wallTime() }
        try reader.expectEnd()
    }

    private static let callMemberTypes: [ByteString] = [
        "org.matrix.msc3401.call.member", "m.call.member", "org.matrix.msc4143.rtc.member",
        "m.rtc.member",
    ]

    /// Whether the event only removes its own sender from a call. Such an event outlives its
    /// device, because a device that is signed out during a call can no longer leave by itself.
    package var isCallDeparture: Bool {
        guard Self.callMemberTypes.contains(send.draft.type),
            send.draft.content.elementsEqual("{}".utf8),
            let stateKey = send.draft.stateKey
        else { return false }
        // The state key is the user ID, or has the form `[_]USER_DEVICE`.
        let member = stateKey.raw.utf8.drop { $0 == UInt8(ascii: "_") }
        return member.elementsEqual(send.sender.raw.utf8)
            || member.starts(with: (send.sender.raw + "_").utf8)
    }
}

/// The identifier of a delayed event inside the cluster. It is not secret. The gateway adds a MAC
/// to form the delay ID that clients receive.
package struct DelayedEventID: Hashable, Sendable {
    package var userID: UserID
    /// A number that the leader chooses. All bits but the lowest are random.
    package var number: UInt64

    /// Whether restarts of the event are written to the log. The ID carries this bit so that a
    /// gateway can apply its limits without reading the row.
    package var recordsRestarts: Bool { number & 1 == 1 }

    /// The ID of the result that the account's partition stores when the event ends: `room` if the
    /// event was passed to its room, and `done` if it was discarded.
    package var outcomeID: CommandID { CommandID(high: number, low: 1) }
    /// The ID of the result that the room's partition stores if it rejects the event.
    package var refusalID: CommandID { CommandID(high: number, low: 2) }

    package init(userID: UserID, number: UInt64) {
        self.userID = userID
        self.number = number
    }

    package func encode(into writer: inout ByteWriter) {
        writer.string(userID)
        writer.u64(number)
    }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        userID = try reader.string()
        number = try reader.u64()
    }
}

/// The length of a delay and its last recorded start.
package struct DelayTiming: Hashable, Sendable {
    /// The longest delay whose restarts stay in the leader's memory.
    package static let unrecordedMillisecondsMax: UInt64 = 60_000

    package var delayMilliseconds: UInt64
    /// The time of scheduling, or of the last restart that was written to the log.
    package var runningSince: WallTime

    package init(delayMilliseconds: UInt64, runningSince: WallTime) {
        self.delayMilliseconds = delayMilliseconds
        self.runningSince = runningSince
    }

    /// Whether restarts are written to the log.
    package var recordsRestarts: Bool { delayMilliseconds > Self.unrecordedMillisecondsMax }

    /// The end of the delay, ignoring restarts that were not recorded.
    package var end: WallTime { runningSince.adding(milliseconds: delayMilliseconds) }
}

extension ContentBinding {
    /// The binding of a delayed event. The random number takes the place of the event ID, and so
    /// gives each delayed event its own one-time key.
    package static func delayedEvent(_ id: DelayedEventID, in roomID: RoomID) -> ContentBinding {
        ContentBinding(
            room: roomID.raw,
            event: "delayed \(id.number)",
            type: id.userID.raw,
            schema: SealedSchema.delayedEvent
        )
    }
}
