package import Primitives

/// A command that destroys keys, which erases all data encrypted with them (crypto-shredding).
package struct DestroyKeys: CommandPayload {
    package var keyIDs: [UInt64]
    package init(_ keyIDs: [UInt64]) { self.keyIDs = keyIDs }

    package static var kind: UInt8 { 51 }

    package func encode(into writer: inout ByteWriter) {
        writer.varint(keyIDs.count)
        for each in keyIDs { writer.varint(each) }
    }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        keyIDs = try reader.list(limit: Command.itemsMax) { reader throws(DecodeError) in
            try reader.varint()
        }
    }

    package static var storesResult: Bool { false }
    package var scopes: [ByteString] { [] }
    package var isAllowedOnLowDisk: Bool { true }

    package func decide(
        in decider: inout Decider,
        _ context: DecisionContext
    ) throws -> Decision {
        .append([.keysDestroyed(KeysDestroyed(keyIDs: keyIDs))], .done)
    }
}
