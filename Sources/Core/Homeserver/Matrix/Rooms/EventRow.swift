package import MatrixModel
package import Primitives

/// A partially decoded stored event for readers.
///
/// It skips the fields that only federation, hashing and applying need. The encrypted parts are
/// slices of the row, not copies.
package struct EventRow {
    package let eventID: EventID
    package let type: ByteString
    package let stateKey: ByteString?
    package let sender: UserID
    package let timestamp: WallTime
    package let arrival: Arrival?
    package let clear: ArraySlice<UInt8>
    package let senderSealed: ArraySlice<UInt8>
    package let subjectSealed: ArraySlice<UInt8>
    package let relation: Relation?
    package let redacts: EventID?
    package let redactedBy: EventID?
    package let device: DeviceID?
    package let transactionID: ByteString?

    /// Decodes an event.
    ///
    /// - Parameter bytes: The output of `StoredEvent.encode`.
    package init(_ bytes: ArraySlice<UInt8>) throws(DecodeError) {
        var reader = ByteReader(bytes)
        let version = try reader.u8()
        guard StoredEvent.versions.contains(version) else { throw .unknownVersion(UInt64(version)) }
        eventID = EventID(packed: try reader.blob())
        type = try reader.string()
        stateKey = try reader.optionalString()
        sender = try reader.string()
        timestamp = try reader.wallTime()
        arrival = try Arrival(version: version, from: &reader)
        _ = try reader.varint()  // depth
        for _ in 0..<2 {  // previous and auth events
            for _ in 0..<(try reader.count(limit: 20)) { _ = try reader.blob() }
        }
        _ = try reader.blob()  // content hash
        clear = try reader.blob()
        senderSealed = try reader.blob()
        _ = try reader.varint()
        subjectSealed = try reader.blob()
        _ = try reader.varint()
        if let kind: ByteString = try reader.optionalString() {
            relation = Relation(kind: kind, eventID: try reader.string())
        } else {
            relation = nil
        }
        redacts = try reader.optionalString()
        redactedBy = try reader.optionalString()
        device = try reader.optionalString()
        transactionID = try reader.optionalString()
    }

    package init(_ event: StoredEvent) {
        eventID = event.eventID
        type = event.type
        stateKey = event.stateKey
        sender = event.sender
        timestamp = event.originServerTimestamp
        arrival = event.arrival
        clear = event.clear[...]
        senderSealed = event.senderSealed[...]
        subjectSealed = event.subjectSealed[...]
        relation = event.relation
        redacts = event.redacts
        redactedBy = event.redactedBy
        device = event.device
        transactionID = event.transactionID
    }
}

/// A zero-copy view of the leading fields of a stored event, sufficient to decide whether to skip
/// the event.
package struct EventHeaderView {
    package let type: UnsafeRawBufferPointer
    package let sender: UnsafeRawBufferPointer
    package let isState: Bool
    private let rest: Cursor

    /// Returns nil if the bytes do not begin with a valid stored event.
    package init?(_ bytes: UnsafeRawBufferPointer) {
        var cursor = Cursor(bytes: bytes, offset: 1)
        guard cursor.text() != nil, let type = cursor.text(), let isState = cursor.flag() else {
            return nil
        }
        if isState, cursor.text() == nil { return nil }
        guard let sender = cursor.text() else { return nil }
        self.type = type
        self.sender = sender
        self.isState = isState
        rest = cursor
    }

    package func hasType(_ name: StaticString) -> Bool {
        name.withUTF8Buffer { type.elementsEqual($0) }
    }

    package func isSent(by user: UserID) -> Bool { sender.elementsEqual(user.utf8) }

    /// Returns whether the event is hidden because its sender is ignored. State events are never
    /// hidden.
    package func isHidden(ignoring users: Set<UserID>) -> Bool {
        !users.isEmpty && !isState && users.contains(senderText)
    }

    package var typeText: ByteString { ByteString(String(decoding: type, as: UTF8.self)) }
    package var senderText: UserID { UserID(trusted: String(decoding: sender, as: UTF8.self)) }

    /// Whether the event has an `Arrival`, and is therefore in the timestamp index.
    package var hasArrival: Bool { rest.bytes[0] == StoredEvent.versions.upperBound }
    /// The event's `origin_server_ts`, or nil if the bytes are truncated.
    package var timestamp: WallTime? { time(skipping: 0) }
    /// See `Arrival.receivedAt`.
    package var receivedAt: WallTime? { time(skipping: hasArrival ? 1 : 0) }
    /// See `Arrival.timelineTime`.
    package var timelineTime: WallTime? { time(skipping: hasArrival ? 2 : 0) }

    private func time(skipping count: Int) -> WallTime? {
        var cursor = rest
        cursor.skipNumbers(count)
        return cursor.number().map { WallTime(milliseconds: UInt64(clamping: $0)) }
    }

    /// The fields needed to decide whether a user has read the event, or nil if the remaining bytes
    /// are malformed.
    package var relationStatus: RelationStatus? {
        var cursor = rest
        cursor.skipNumbers(hasArrival ? 5 : 2)  // times, depth
        for _ in 0..<2 {  // previous and auth events
            guard let count = cursor.number(), count <= 20 else { return nil }
            cursor.skipTexts(count)
        }
        cursor.skipTexts(3)  // content hash, clear content, sender's content
        cursor.skipNumbers(1)
        cursor.skipTexts(1)  // content encrypted with the subject's key
        cursor.skipNumbers(1)
        var relation: Relation?
        guard let isRelated = cursor.flag() else { return nil }
        if isRelated {
            guard let kind = cursor.text(), let target = cursor.text() else { return nil }
            relation = Relation(
                kind: ByteString(String(decoding: kind, as: UTF8.self)),
                eventID: EventID(trusted: String(decoding: target, as: UTF8.self))
            )
        }
        guard let redacts = cursor.flag() else { return nil }
        if redacts { cursor.skipTexts(1) }
        guard let isRedacted = cursor.flag() else { return nil }
        return RelationStatus(relation: relation, isRedacted: isRedacted)
    }

    /// An event's relation and whether the event is redacted.
    package struct RelationStatus: Hashable, Sendable {
        package let relation: Relation?
        package let isRedacted: Bool
    }
}

extension EventHeaderView {
    /// A reader of a stored event's fields. Once a field is missing or malformed, it and all later
    /// fields read as nil.
    private struct Cursor {
        let bytes: UnsafeRawBufferPointer
        var offset: Int

        private mutating func byte() -> UInt8? {
            guard offset < bytes.count else { return nil }
            defer { offset += 1 }
            return bytes[offset]
        }

        mutating func flag() -> Bool? { byte().map { $0 == 1 } }

        mutating func number() -> Int? {
            var number = 0
            var shift = 0
            while shift < 63, let byte = byte() {
                number |= Int(byte & 0x7F) << shift
                if byte & 0x80 == 0 { return number }
                shift += 7
            }
            offset = bytes.count
            return nil
        }

        mutating func text() -> UnsafeRawBufferPointer? {
            guard let length = number(), length >= 0, length <= bytes.count - offset else {
                offset = bytes.count
                return nil
            }
            defer { offset += length }
            return UnsafeRawBufferPointer(rebasing: bytes[offset..<offset + length])
        }

        mutating func skipNumbers(_ count: Int) { for _ in 0..<count { _ = number() } }
        mutating func skipTexts(_ count: Int) { for _ in 0..<count { _ = text() } }
    }
}
