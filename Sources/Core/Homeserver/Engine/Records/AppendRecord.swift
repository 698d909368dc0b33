package import Primitives

/// Appends bytes that mean nothing to the server: what a partition's log does by itself, to be measured
/// (`--bench`). Whoever sends it twice has it twice.
package struct AppendRecord: CommandPayload {
    package var bytes: [UInt8]
    package init(bytes: [UInt8]) { self.bytes = bytes }

    package static var kind: UInt8 { 80 }
    package static var isRemembered: Bool { false }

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
