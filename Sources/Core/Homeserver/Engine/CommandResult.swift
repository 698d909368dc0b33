package import MatrixModel
package import Primitives

/// The result of an accepted command. It is stored under the command ID, so that a retry receives
/// the same result.
package enum CommandResult: Hashable, Sendable {
    case done
    case event(EventID)
    case room(RoomID)
    /// The device that logged in.
    case device(DeviceID)
    case text(String)
    /// The results of the commands of a `CommandBatch`, with nil for each that had no effect and
    /// must be submitted again. This case is never stored.
    case batch([CommandResult?])

    package var encoded: [UInt8] {
        var writer = ByteWriter(reserving: 64)
        switch self {
        case .done: writer.u8(0)
        case .event(let id):
            writer.u8(1)
            writer.string(id)
        case .room(let id):
            writer.u8(2)
            writer.string(id)
        case .device(let id):
            writer.u8(3)
            writer.string(id)
        case .text(let text):
            writer.u8(4)
            writer.string(text)
        case .batch(let results):
            writer.u8(5)
            writer.varint(results.count)
            for result in results { writer.blob(result?.encoded ?? []) }
        }
        return writer.bytes
    }

    package init(_ bytes: [UInt8]) throws(DecodeError) {
        var reader = ByteReader(bytes)
        switch try reader.u8() {
        case 0: self = .done
        case 1: self = .event(try reader.string())
        case 2: self = .room(try reader.string())
        case 3: self = .device(try reader.string())
        case 4: self = .text(try reader.string())
        case 5:
            var results: [CommandResult?] = []
            for _ in 0..<(try reader.count(limit: CommandBatch.itemsMax)) {
                let item = Array(try reader.blob())
                guard item.first != 5 else { throw .invalid("nested results") }
                results.append(item.isEmpty ? nil : try CommandResult(item))
            }
            self = .batch(results)
        case let other: throw .unknownKind(UInt64(other))
        }
        try reader.expectEnd()
    }
}
