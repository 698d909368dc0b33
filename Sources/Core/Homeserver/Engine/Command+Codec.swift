import MatrixModel
import MatrixRules
package import Primitives

/// The binary encoding of a command, used to forward it to a leader on another node.
///
/// Each payload type defines its own layout. See `Specs/Formats/Commands.md`.
extension Command {
    package static let version: UInt8 = 1
    /// The maximum length of any list in a command. More items would not fit into one log entry.
    static let itemsMax = EntryBody.factsMax

    package var encoded: [UInt8] {
        var writer = ByteWriter(reserving: 256 + action.largestContent)
        encode(into: &writer)
        return writer.bytes
    }

    package func encode(into writer: inout ByteWriter) {
        writer.u8(Self.version)
        writer.u64(id.high)
        writer.u64(id.low)
        writer.varint(resultLifetime)
        // The most frequent command avoids the cost of the existential.
        if case .sendEvent(let send) = action {
            Self.write(send, into: &writer)
        } else {
            Self.write(action.payload, into: &writer)
        }
    }

    static func write(_ payload: some CommandPayload, into writer: inout ByteWriter) {
        writer.u8(type(of: payload).kind)
        writer.u8(type(of: payload).version)
        payload.encode(into: &writer)
    }

    package init(_ bytes: ArraySlice<UInt8>) throws(DecodeError) {
        var reader = ByteReader(bytes)
        self = try Command(from: &reader)
        try reader.expectEnd()
    }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        let version = try reader.u8()
        guard version == Self.version else { throw .unknownVersion(UInt64(version)) }
        let id = CommandID(high: try reader.u64(), low: try reader.u64())
        let lifetime = try reader.varint()
        self.init(id: id, resultLifetime: lifetime, action: try Action(from: &reader))
    }
}

extension ByteWriter {
    /// Writes an identifier, or the empty string for nil.
    mutating func stringOrEmpty(_ id: (some MatrixIdentifier)?) { string(id?.raw ?? "") }
}

extension ByteReader {
    /// Reads an identifier, and returns nil for the empty string.
    mutating func stringOrNil<ID: MatrixIdentifier>() throws(DecodeError) -> ID? {
        let text: String = try string()
        return text.isEmpty ? nil : ID(trusted: text)
    }

    mutating func roomVersion() throws(DecodeError) -> RoomVersion {
        let name = try string()
        guard let version = RoomVersion(rawValue: name) else {
            throw .invalid("unknown room version")
        }
        return version
    }

    mutating func membership() throws(DecodeError) -> Membership {
        let number = try u8()
        guard let membership = Membership(rawValue: number) else {
            throw .unknownKind(UInt64(number))
        }
        return membership
    }
}
