package import Primitives

/// A command that appends opaque bytes, used to benchmark a partition's log in isolation
/// (`--bench`). It is not idempotent: a retry appends the bytes again.
package struct AppendRecord: CommandPayload {
    package var bytes: [UInt8]
    package init(bytes: [UInt8]) { self.bytes = bytes }

    package static var kind: UInt8 { 80 }
    package static var storesResult: Bool { false }

    package func encode(into writer: inout ByteWriter) { writer.blob(bytes) }
    package init(from reader: inout ByteReader) throws(DecodeError) {
        bytes = Array(try reader.blob())
    }

    package var scopes: [ByteString] { [] }

    package func decide(
        in decider: inout Decider,
        _ context: DecisionContext
    ) throws -> Decision {
        .append([.recordAppended(RecordAppended(bytes: bytes))], .done)
    }
}
