package import Primitives

/// A command that destroys keys, which erases all data encrypted with them (crypto-shredding).
package struct DestroyKeys: CommandPayload {
    package var keyIDs: [UInt64]
    /// The partition's applied index before the legal holds were read, or nil to ignore holds. See
    /// `FenceDeletions`.
    package var checkedAt: LogIndex?

    package init(_ keyIDs: [UInt64], checkedAt: LogIndex? = nil) {
        self.keyIDs = keyIDs
        self.checkedAt = checkedAt
    }

    package static var kind: UInt8 { 51 }

    package func encode(into writer: inout ByteWriter) {
        writer.varint(keyIDs.count)
        for each in keyIDs { writer.varint(each) }
        writer.bool(checkedAt != nil)
        if let checkedAt { writer.varint(checkedAt.raw) }
    }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        keyIDs = try reader.list(limit: Command.itemsMax) { reader throws(DecodeError) in
            try reader.varint()
        }
        checkedAt = try reader.bool() ? LogIndex(try reader.varint()) : nil
    }

    package static var storesResult: Bool { false }
    package var scopes: [ByteString] { [] }
    package var isAllowedOnLowDisk: Bool { true }

    package func decide(
        in decider: inout Decider,
        _ context: DecisionContext
    ) throws -> Decision {
        if let decision = decider.fenceDecision(checkedAt: checkedAt, context) { return decision }
        return .append([.keysDestroyed(KeysDestroyed(keyIDs: keyIDs))], .done)
    }
}
