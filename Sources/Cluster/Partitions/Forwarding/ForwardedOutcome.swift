import Homeserver
import MatrixModel
package import Primitives

extension ForwardedOutcome {
    private enum Kind {
        static let completed: UInt8 = 1
        static let rejected: UInt8 = 2
        static let unavailable: UInt8 = 3
        static let outcomeUnknown: UInt8 = 4
    }

    package func encode(into writer: inout ByteWriter) {
        writer.u64(clock.raw)
        switch outcome {
        case .completed(let result, let index):
            writer.u8(Kind.completed)
            writer.u64(index.raw)
            writer.blob(result.encoded)
        case .rejected(let error):
            writer.u8(Kind.rejected)
            writer.error(error)
        case .unavailable(let reason):
            writer.u8(Kind.unavailable)
            writer.string(reason)
        case .outcomeUnknown: writer.u8(Kind.outcomeUnknown)
        }
    }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        clock = HybridTimestamp(try reader.u64())
        switch try reader.u8() {
        case Kind.completed:
            let index = LogIndex(try reader.u64())
            outcome = .completed(try CommandResult(Array(try reader.blob())), index)
        case Kind.rejected: outcome = .rejected(try reader.error())
        case Kind.unavailable: outcome = .unavailable(try reader.string())
        case Kind.outcomeUnknown: outcome = .outcomeUnknown
        case let other: throw .unknownKind(UInt64(other))
        }
    }

    package var encoded: [UInt8] { withVersion() }
    package init(_ bytes: ArraySlice<UInt8>) throws(DecodeError) { try self.init(versioned: bytes) }
}

extension ByteWriter {
    /// Writes the code, status and message, then the additional fields as a JSON object (empty if
    /// there are none).
    fileprivate mutating func error(_ error: MatrixError) {
        string(error.code.rawValue)
        u16(UInt16(clamping: error.status))
        string(error.message)
        blob(error.fields.isEmpty ? [] : JSONValue.object(error.fields).serialized())
    }
}

extension ByteReader {
    fileprivate mutating func error() throws(DecodeError) -> MatrixError {
        // A newer node may send codes that this node does not know. The status is sufficient for
        // those.
        let code = MatrixErrorCode(rawValue: try string()) ?? .unknown
        let status = Int(try u16())
        let message = try string()
        let text = try blob()
        guard (400...599).contains(status) else {
            throw .invalid("HTTP status \(status) is not an error status")
        }
        guard !text.isEmpty else { return MatrixError(code, message, status: status) }
        guard case .object(let fields)? = try? JSONValue(parsing: Array(text)) else {
            throw .invalid("the error fields are not a JSON object")
        }
        return MatrixError(code, message, status: status, fields: fields)
    }
}
