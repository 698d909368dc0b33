package import Primitives

/// The message that every node sends to all other nodes once per second.
package struct AlertReport: AlertFormat {
    /// The ability of a node to be the notifying node. Nodes prefer the highest value.
    package enum Readiness: UInt8, Sendable {
        /// The node has just started and may not have received the ledger yet.
        case listening = 0
        /// The node can use the webhook, but cannot read or write rooms and backups yet.
        case starting = 1
        case ready = 2
    }

    static let errorBytesMax = 256

    package var readiness: Readiness
    /// The sender if it notifies, or else a node from which it has received such a report.
    package var notifier: NodeID?
    /// The error of each channel's last delivery on the sender.
    package var errors: [AlertChannel: String]
    /// The sender's ledger, or an empty one if the other nodes should already have it.
    package var ledger: AlertLedger

    package init(
        _ readiness: Readiness,
        notifier: NodeID?,
        errors: [AlertChannel: String] = [:],
        ledger: AlertLedger = AlertLedger()
    ) {
        self.readiness = readiness
        self.notifier = notifier
        self.errors = errors
        self.ledger = ledger
    }

    package func encode(into writer: inout ByteWriter) {
        writer.u8(readiness.rawValue)
        writer.u32(notifier?.raw ?? 0)
        for channel in AlertChannel.allCases { writer.optional(errors[channel]) }
        ledger.encode(into: &writer)
    }

    package init(from reader: inout ByteReader, version: UInt8) throws(DecodeError) {
        let raw = try reader.u8()
        guard let readiness = Readiness(rawValue: raw) else { throw .unknownKind(UInt64(raw)) }
        let node = try reader.u32()
        self.init(readiness, notifier: node == 0 ? nil : NodeID(node))
        for channel in AlertChannel.all(inVersion: version) {
            let text: String? = try reader.optionalString()
            errors[channel] = text.map { shortened($0, bytesMax: Self.errorBytesMax) }
        }
        ledger = try AlertLedger(from: &reader, version: version)
    }
}
