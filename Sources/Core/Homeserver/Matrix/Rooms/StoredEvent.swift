package import MatrixModel
package import Primitives

/// An event as stored in the log: an unencrypted envelope, and content in up to three parts (see
/// `ContentParts`).
///
/// Each part is a canonical JSON object or its encrypted form. The signature is not stored, because
/// the server can compute it from the unencrypted fields.
package struct StoredEvent: Hashable, Sendable {
    package var eventID: EventID
    package var type: ByteString
    package var stateKey: ByteString?
    package var sender: UserID
    /// The time that clients show. A bridge can choose it, so it does not follow the timeline.
    package var originServerTimestamp: WallTime
    /// The server's times, or nil if they equal the timestamp (see `TimelineClock`).
    package var arrival: Arrival?
    package var depth: UInt64
    package var previousEvents: [EventID]
    package var authEvents: [EventID]
    /// SHA-256 of the event without hashes and signatures. See also `importOrder`.
    package var contentHash: [UInt8]
    /// The unencrypted content that authorisation needs, as a JSON object. It is `{}` if there is
    /// none.
    package var clear: [UInt8]
    /// The salt and content, encrypted with the sender's key. Empty if the event has only
    /// unencrypted content.
    package var senderSealed: [UInt8]
    package var senderKeyID: UInt64
    /// For member events, the profile fields, encrypted with the key of the user in the state key.
    package var subjectSealed: [UInt8]
    package var subjectKeyID: UInt64
    package var relation: Relation?
    /// The event this one redacts (`m.room.redaction`).
    package var redacts: EventID?
    /// The event that redacted this one. Once it is set, only the redacted `clear` content is
    /// served.
    package var redactedBy: EventID?
    /// The device that sent the event. The transaction ID is echoed only to this device.
    package var device: DeviceID?
    package var transactionID: ByteString?
    /// The size of the content before encryption, in bytes.
    package var contentSize: UInt32

    package init(
        eventID: EventID,
        type: ByteString,
        stateKey: ByteString?,
        sender: UserID,
        originServerTimestamp: WallTime,
        depth: UInt64,
        previousEvents: [EventID],
        authEvents: [EventID],
        contentHash: [UInt8],
        clear: [UInt8],
        senderSealed: [UInt8],
        senderKeyID: UInt64,
        subjectSealed: [UInt8] = [],
        subjectKeyID: UInt64 = 0,
        relation: Relation? = nil,
        redacts: EventID? = nil,
        redactedBy: EventID? = nil,
        device: DeviceID? = nil,
        transactionID: ByteString? = nil,
        contentSize: UInt32
    ) {
        self.eventID = eventID
        self.type = type
        self.stateKey = stateKey
        self.sender = sender
        self.originServerTimestamp = originServerTimestamp
        self.depth = depth
        self.previousEvents = previousEvents
        self.authEvents = authEvents
        self.contentHash = contentHash
        self.clear = clear
        self.senderSealed = senderSealed
        self.senderKeyID = senderKeyID
        self.subjectSealed = subjectSealed
        self.subjectKeyID = subjectKeyID
        self.relation = relation
        self.redacts = redacts
        self.redactedBy = redactedBy
        self.device = device
        self.transactionID = transactionID
        self.contentSize = contentSize
    }

    package var isState: Bool { stateKey != nil }

    /// The time on the leader's clock when it accepted the event.
    package var receivedAt: WallTime { arrival?.receivedAt ?? originServerTimestamp }

    /// The versions of the encoding without and with an arrival.
    static var versions: ClosedRange<UInt8> { 2...3 }

    package func encode(into writer: inout ByteWriter) {
        writer.u8(arrival == nil ? Self.versions.lowerBound : Self.versions.upperBound)
        writer.blob(eventID.packed)
        writer.string(type)
        writer.optional(stateKey)
        writer.string(sender)
        writer.varint(originServerTimestamp)
        if let arrival {
            writer.varint(arrival.receivedAt)
            writer.varint(arrival.timelineTime)
            writer.varint(arrival.logTime ?? .zero)
        }
        writer.varint(depth)
        for ids in [previousEvents, authEvents] {
            writer.varint(ids.count)
            for id in ids { writer.blob(id.packed) }
        }
        writer.blob(contentHash)
        writer.blob(clear)
        writer.blob(senderSealed)
        writer.varint(senderKeyID)
        writer.blob(subjectSealed)
        writer.varint(subjectKeyID)
        writer.optional(relation?.kind)
        if let relation { writer.string(relation.eventID) }
        writer.optional(redacts)
        writer.optional(redactedBy)
        writer.optional(device)
        writer.optional(transactionID)
        writer.varint(UInt64(contentSize))
    }

    /// The approximate encoded size, in bytes.
    package var sizeHint: Int { 288 + clear.count + senderSealed.count + subjectSealed.count }

    package var encoded: [UInt8] {
        var writer = ByteWriter(reserving: sizeHint)
        encode(into: &writer)
        return writer.bytes
    }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        let version = try reader.u8()
        guard Self.versions.contains(version) else { throw .unknownVersion(UInt64(version)) }
        eventID = EventID(packed: try reader.blob())
        type = try reader.string()
        stateKey = try reader.optionalString()
        sender = try reader.string()
        originServerTimestamp = try reader.wallTime()
        arrival = try Arrival(version: version, from: &reader)
        depth = try reader.varint()
        func id(_ reader: inout ByteReader) throws(DecodeError) -> EventID {
            EventID(packed: try reader.blob())
        }
        previousEvents = try reader.list(limit: 20, id)
        authEvents = try reader.list(limit: 20, id)
        contentHash = Array(try reader.blob())
        clear = Array(try reader.blob())
        senderSealed = Array(try reader.blob())
        senderKeyID = try reader.varint()
        subjectSealed = Array(try reader.blob())
        subjectKeyID = try reader.varint()
        if let kind: ByteString = try reader.optionalString() {
            relation = Relation(kind: kind, eventID: try reader.string())
        }
        redacts = try reader.optionalString()
        redactedBy = try reader.optionalString()
        device = try reader.optionalString()
        transactionID = try reader.optionalString()
        contentSize = UInt32(clamping: try reader.varint())
    }

    package init(_ bytes: ArraySlice<UInt8>) throws(DecodeError) {
        var reader = ByteReader(bytes)
        self = try StoredEvent(from: &reader)
        try reader.expectEnd()
    }
}

extension ByteWriter {
    package mutating func strings(_ texts: [String]) {
        varint(texts.count)
        for text in texts { string(text) }
    }
}

extension ByteReader {
    package mutating func strings(limit: Int) throws(DecodeError) -> [String] {
        let count = try self.count(limit: limit)
        var found: [String] = []
        found.reserveCapacity(count)
        for _ in 0..<count { found.append(try string()) }
        return found
    }
}
