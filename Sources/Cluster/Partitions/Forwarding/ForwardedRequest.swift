package import Homeserver
package import Primitives

/// A request that a gateway forwards to a partition's leader on another node. See
/// `Specs/Formats/Commands.md`.
package struct ForwardedRequest: Versioned {
    /// The command or receipts being forwarded.
    package enum Content: Hashable, Sendable {
        case command(Command)
        case receipts(ReceiptsSet)
    }

    private enum Kind {
        static let command: UInt8 = 1
        static let receipts: UInt8 = 2
    }

    package var partition: PartitionID
    /// The gateway's clock, which is later than everything that its client may have seen. The
    /// leader advances its clock past it before deciding.
    package var clock: HybridTimestamp
    package var content: Content

    package init(partition: PartitionID, clock: HybridTimestamp, _ content: Content) {
        self.partition = partition
        self.clock = clock
        self.content = content
    }

    package var requiredLevel: FeatureLevel {
        switch content {
        case .command(let command): command.action.requiredLevel
        case .receipts(let receipts): receipts.requiredLevel
        }
    }

    package func encode(into writer: inout ByteWriter) {
        writer.u16(partition.raw)
        writer.u64(clock.raw)
        switch content {
        case .command(let command):
            writer.u8(Kind.command)
            command.encode(into: &writer)
        case .receipts(let receipts):
            writer.u8(Kind.receipts)
            writer.u8(ReceiptsSet.version)
            receipts.encode(into: &writer)
        }
    }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        partition = PartitionID(try reader.u16())
        clock = HybridTimestamp(try reader.u64())
        switch try reader.u8() {
        case Kind.command: content = .command(try Command(from: &reader))
        case Kind.receipts:
            let version = try reader.u8()
            content = .receipts(try ReceiptsSet.read(version, from: &reader))
        case let other: throw .unknownKind(UInt64(other))
        }
    }

    package var encoded: [UInt8] { withVersion(reserving: 512) }
    package init(_ bytes: ArraySlice<UInt8>) throws(DecodeError) { try self.init(versioned: bytes) }
}
