package import MatrixModel
package import Primitives

/// A sync token (`next_batch`): the position up to which a client has read a user's stream.
///
/// It is a vector of log indexes, one for the account and one for each partition that stores a room
/// of the user, together with their cluster timeline (`timelineNumber`). The account has a separate
/// index even if its partition also stores rooms, because either may have to wait for the other.
/// Any node can serve a token without per-client state.
///
/// The text form is `s` and the URL-safe base64 of version u8 ‖ timelineNumber ‖ account ‖ count ‖
/// count × (partition u16 ‖ index) ‖ count ‖ count × typists u64 ‖ count ‖ count × (partition u16 ‖
/// account) ‖ to-device ‖ checksum u32. Numbers are varints unless a width is given. Version 6 adds
/// the presence cursor before the checksum. Versions 7 and 8 are versions 5 and 6 with the issue
/// time as the last field before the checksum. Versions 9 to 12 are versions 5 to 8 followed by
/// count ‖ count × (partition u16 ‖ recovery number).
///
/// Every version starts with the version number and ends with the CRC-32C of the preceding bytes.
/// This distinguishes a token of an unsupported version from a string that no server issued.
package struct StreamToken: Hashable, Sendable {
    /// The format version of a token without optional fields. A presence cursor adds 1 to the
    /// version, an issue time adds 2, and recovery numbers add 4.
    package static let version: UInt8 = 5
    /// The exclusive upper bound for indexes. No log reaches it, and position arithmetic cannot
    /// overflow below it.
    static let indexEnd: UInt64 = 1 << 52
    package static let partitionsMax = 4_096
    /// The maximum length of a token that this server issues. Longer input is not decoded.
    package static let textBytesMax = 65_536

    /// The client's position in one partition that stores rooms.
    package struct Position: Hashable, Sendable {
        package let partition: PartitionID
        package let index: LogIndex
        /// The index in the account's log up to which the client knows its rooms in this partition,
        /// if that is lower than `account`. This happens if the user joined rooms while the
        /// partition could not be served.
        package let roomsUntil: LogIndex?
        package init(
            _ partition: PartitionID,
            _ index: LogIndex,
            roomsUntil: LogIndex? = nil
        ) {
            self.partition = partition
            self.index = index
            self.roomsUntil = roomsUntil
        }
    }

    package let timelineNumber: UInt64
    /// The client's position in the account's partition, for changes to the account.
    package let account: LogIndex
    /// One position for each partition, in ascending order of partition.
    package let positions: [Position]
    package let typing: TypingCursor
    /// The position of the last to-device message sent to the device. A response holds a limited
    /// number, and the rest remain queued.
    package var toDevice = StreamPosition.zero
    /// The presence cursor, or nil if the client has received no presence.
    package var presence: PresenceCursor?
    /// The time of the response. It locates the token in rooms whose partition has no position.
    package var issuedAt: WallTime?
    /// The number of the latest region recovery that the positions reflect, for each partition that
    /// has been restarted.
    package var recoveries: [PartitionID: UInt64] = [:]

    /// - Parameter positions: The positions, in any order. If a partition occurs twice, the higher
    ///   index is kept.
    package init(
        timelineNumber: UInt64,
        account: LogIndex,
        positions: [Position],
        typing: TypingCursor = .none
    ) {
        self.timelineNumber = timelineNumber
        self.account = account
        self.typing = typing
        // Encoded tokens are already sorted.
        if zip(positions, positions.dropFirst()).allSatisfy({ $0.partition < $1.partition }) {
            self.positions = positions
            return
        }
        var sorted: [Position] = []
        sorted.reserveCapacity(positions.count)
        for each in positions.sorted(by: { $0.partition < $1.partition }) {
            if let last = sorted.last, last.partition == each.partition {
                if each.index > last.index { sorted[sorted.count - 1] = each }
            } else {
                sorted.append(each)
            }
        }
        self.positions = sorted
    }

    /// Returns the client's index in `partition`, or nil if the partition stored no room of the
    /// user.
    package subscript(_ partition: PartitionID) -> LogIndex? { position(in: partition)?.index }

    /// Returns the index in the account's log up to which the client knows its rooms in
    /// `partition`. Rooms joined later must still be sent.
    package func roomsUntil(_ partition: PartitionID) -> LogIndex {
        position(in: partition)?.roomsUntil ?? account
    }

    /// Returns the highest index of `partition` that the token covers, for rooms or the account.
    package func lastIndex(in partition: PartitionID, account home: PartitionID) -> LogIndex {
        max(self[partition] ?? .zero, partition == home ? max(account, toDevice.index) : .zero)
    }

    private func position(in partition: PartitionID) -> Position? {
        var low = 0
        var high = positions.count
        while low < high {
            let middle = (low + high) / 2
            if positions[middle].partition < partition { low = middle + 1 } else { high = middle }
        }
        guard low < positions.count, positions[low].partition == partition else { return nil }
        return positions[low]
    }
}

/// A summary of the typing state that was last sent to a device. Typing is never written to the
/// log, so the node that serves the next request sends whatever differs from its own state.
package struct TypingCursor: Hashable, Sendable {
    /// One digest for each of the user's rooms in which a user was typing, in ascending order.
    package let typists: [UInt64]
    /// The maximum number of rooms whose typing state is tracked at once.
    package static let roomsMax = 64

    package init(_ typists: [UInt64]) {
        precondition(typists.count <= Self.roomsMax, "too many rooms with typing users")
        self.typists = typists
    }
    package static let none = TypingCursor([])
}

extension StreamToken {
    /// The result of parsing a sync token.
    package enum ParseResult: Hashable, Sendable {
        case token(StreamToken)
        /// The token is from a release with another format version. The client must start again.
        case otherVersion(UInt8)
        case invalid
    }

    package var text: String {
        var writer = ByteWriter(reserving: 24 + positions.count * 8)
        let fields: UInt8 = (presence == nil ? 0 : 1) + (issuedAt == nil ? 0 : 2)
        writer.u8(Self.version + fields + (recoveries.isEmpty ? 0 : 4))
        writer.varint(timelineNumber)
        writer.varint(account.raw)
        writer.varint(positions.count)
        for each in positions {
            writer.u16(each.partition.raw)
            writer.varint(each.index.raw)
        }
        writer.varint(typing.typists.count)
        for digest in typing.typists { writer.u64(digest) }
        let late = positions.filter { $0.roomsUntil != nil }
        writer.varint(late.count)
        for each in late {
            writer.u16(each.partition.raw)
            writer.varint(each.roomsUntil?.raw ?? 0)
        }
        writer.varint(toDevice.raw)
        if let presence {
            writer.u32(presence.tableID)
            writer.varint(presence.timestamp)
        }
        if let issuedAt { writer.varint(issuedAt) }
        if !recoveries.isEmpty {
            writer.varint(recoveries.count)
            for (partition, number) in recoveries.sorted(by: { $0.key < $1.key }) {
                writer.u16(partition.raw)
                writer.varint(number)
            }
        }
        writer.u32(CRC32C.of(writer.bytes))
        return "s" + Base64.encode(writer.bytes, urlSafe: true)
    }

    package static func read(_ text: String) -> ParseResult {
        guard text.utf8.count <= textBytesMax, text.utf8.first == UInt8(ascii: "s"),
            let bytes = Base64.decode(text.utf8.dropFirst(), urlSafe: true),
            let version = bytes.first, bytes.count > checksumBytes
        else { return .invalid }
        var end = ByteReader(bytes[(bytes.count - checksumBytes)...])
        let body = bytes.dropLast(checksumBytes)
        guard (try? end.u32()) == CRC32C.of(body) else { return .invalid }
        switch version {
        case Self.version...(Self.version + 7):
            let token = StreamToken(body.dropFirst(), version: version)
            return token.map { .token($0) } ?? .invalid
        default: return .otherVersion(version)
        }
    }

    private static var checksumBytes: Int { 4 }

    /// Returns nil unless `text` is a valid token of a supported version.
    package init?(_ text: String) {
        guard case .token(let token) = Self.read(text) else { return nil }
        self = token
    }

    private init?(_ bytes: ArraySlice<UInt8>, version: UInt8) {
        var reader = ByteReader(bytes)
        do throws(DecodeError) {
            let timelineNumber = try reader.varint()
            let account = LogIndex(try reader.varint())
            let count = try reader.count(limit: Self.partitionsMax)
            var positions: [Position] = []
            positions.reserveCapacity(min(count, 128))
            for _ in 0..<count {
                let partition = PartitionID(try reader.u16())
                let index = LogIndex(try reader.varint())
                guard index.raw < Self.indexEnd else { return nil }
                positions.append(Position(partition, index))
            }
            var typists: [UInt64] = []
            for _ in 0..<(try reader.count(limit: TypingCursor.roomsMax)) {
                typists.append(try reader.u64())
            }
            for _ in 0..<(try reader.count(limit: positions.count)) {
                let partition = PartitionID(try reader.u16())
                let until = LogIndex(try reader.varint())
                guard let slot = positions.firstIndex(where: { $0.partition == partition }),
                    until <= account
                else { return nil }
                positions[slot] = Position(
                    partition,
                    positions[slot].index,
                    roomsUntil: until
                )
            }
            let toDevice = StreamPosition(try reader.varint())
            let presence =
                (version - Self.version) & 1 != 0
                ? PresenceCursor(tableID: try reader.u32(), timestamp: try reader.varint()) : nil
            let issuedAt = (version - Self.version) & 2 != 0 ? try reader.wallTime() : nil
            var recoveries: [PartitionID: UInt64] = [:]
            if (version - Self.version) & 4 != 0 {
                for _ in 0..<(try reader.count(limit: Self.partitionsMax)) {
                    let partition = PartitionID(try reader.u16())
                    recoveries[partition] = try reader.varint()
                }
            }
            try reader.expectEnd()
            guard account.raw < Self.indexEnd else { return nil }
            self.init(
                timelineNumber: timelineNumber,
                account: account,
                positions: positions,
                typing: TypingCursor(typists)
            )
            self.toDevice = toDevice
            self.presence = presence
            self.issuedAt = issuedAt
            self.recoveries = recoveries
        } catch {
            return nil
        }
    }
}
