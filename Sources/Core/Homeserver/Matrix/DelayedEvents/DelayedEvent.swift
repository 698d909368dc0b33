package import Encryption
package import MatrixModel
package import Primitives

extension DelayedEvent {
    /// The longest delay, which is 24 hours.
    package static let delayMillisecondsMax = millisecondsPerDay
    /// The time after scheduling during which the delay can be restarted, which is 7 days.
    package static let restartMillisecondsMax = 7 * delayMillisecondsMax
    /// The maximum number of pending delayed events of one user.
    package static let perUserMax = 100
    /// The maximum total size of one user's pending delayed events, in bytes.
    package static let bytesPerUserMax = 256 << 10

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

extension DelayedEventID {
    /// Whether restarts of the event are written to the log. The ID carries this bit so that a
    /// gateway can apply its limits without reading the row.
    package var recordsRestarts: Bool { number & 1 == 1 }

    /// The ID of the result that the account's partition stores when the event ends: `room` if the
    /// event was passed to its room, and `done` if it was discarded.
    package var outcomeID: CommandID { CommandID(high: number, low: 1) }
    /// The ID of the result that the room's partition stores if it rejects the event.
    package var refusalID: CommandID { CommandID(high: number, low: 2) }
}

extension DelayTiming {
    /// The longest delay whose restarts stay in the leader's memory.
    package static let unrecordedMillisecondsMax: UInt64 = 60_000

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
