package import Primitives

/// A command that sends an event with the timestamp that it had in a bridged network.
///
/// - SeeAlso: Matrix Application Service API, "Timestamp massaging".
package struct SendBackdatedEvent: CommandPayload {
    package static var kind: UInt8 { 173 }
    package var send: SendEvent
    package var timestamp: WallTime

    package init(_ send: SendEvent, at timestamp: WallTime) {
        self.send = send
        self.timestamp = timestamp
    }

    package var scopes: [ByteString] { send.scopes }
    package var isAllowedOnLowDisk: Bool { send.isAllowedOnLowDisk }
    package var largestContent: Int { send.largestContent }
    package var account: ByteString? { send.account }

    package func encode(into writer: inout ByteWriter) {
        writer.u8(SendEvent.version)
        send.encode(into: &writer)
        writer.varint(timestamp)
    }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        let version = try reader.u8()
        send = try SendEvent.read(version, from: &reader)
        timestamp = try reader.wallTime()
    }

    package func decide(in decider: inout Decider, _ context: DecisionContext) throws -> Decision {
        var context = context
        // A message from the future would outlive the retention period.
        // The delay of a shorter lifetime counts from the timestamp of its event.
        if !send.draft.setsRetention { context.backdatedTo = min(context.now, timestamp) }
        return try send.decide(in: &decider, context)
    }
}
