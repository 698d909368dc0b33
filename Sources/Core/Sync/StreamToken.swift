package import MatrixModel
package import Primitives

/// Where a user's stream was read up to: `next_batch` of a sync.
///
/// A vector of log positions, one for the account and one for each partition that holds a room of
/// the user, with the cluster incarnation they belong to. The account has its own, even where its
/// partition holds rooms as well: either may have to wait for the other. Any node answers it with
/// no state of its own. Text: `s` and the URL-safe base64 of
/// version u8 ‖ incarnation ‖ account ‖ count ‖ count × (partition u16 ‖ index) ‖
/// count ‖ count × typists u64 ‖ count ‖ count × (partition u16 ‖ account) ‖ to-device ‖ checksum u32, where numbers are
/// varints unless a width is given; version 6 has the presence mark before the checksum. Tokens of every version begin with its number and end with the CRC-32C of
/// all before it, so that one which this code cannot read is told from what no server ever handed out.
package struct StreamToken: Hashable, Sendable {
    /// Of a token without a presence mark; one with it has the next.
    package static let version: UInt8 = 5
    private static let versionWithPresence: UInt8 = 6
    /// No log gets here, and position arithmetic cannot overflow below it.
    static let indexEnd: UInt64 = 1 << 52
    package static let partitionsMax = 4_096
    /// No token of this server is longer, so nothing longer is decoded.
    package static let textBytesMax = 65_536

    package struct Position: Hashable, Sendable {
        package let partition: PartitionID
        package let index: LogIndex
        /// Up to where in the account's records the client knows of rooms here, if not as far as of all others:
        /// while the partition could not be served, rooms that its user came into had to wait.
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

    package let incarnation: UInt64
    /// Of the account's partition, for what it records of the account.
    package let account: LogIndex
    /// Ascending by partition, each once.
    package let positions: [Position]
    package let typing: TypingMark
    /// The last message to the device that it was given. An answer holds so many, and the rest waits.
    package var toDevice = StreamPosition.zero
    /// Nil for a client that was told nothing of presence.
    package var presence: PresenceMark?

    /// - Parameter positions: in any order; of two for one partition the later one stays.
    package init(
        incarnation: UInt64,
        account: LogIndex,
        positions: [Position],
        typing: TypingMark = .none
    ) {
        self.incarnation = incarnation
        self.account = account
        self.typing = typing
        // Tokens are written in this order.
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

    /// Nil for a partition that held no room of the user.
    package subscript(_ partition: PartitionID) -> LogIndex? { position(in: partition)?.index }

    /// Whoever came into a room of the partition later, by the account's records, is to be told of it.
    package func roomsUntil(_ partition: PartitionID) -> LogIndex {
        position(in: partition)?.roomsUntil ?? account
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

/// Who was typing where when a device was last told. Typing is never logged: whichever node is asked next tells
/// what is different there.
package struct TypingMark: Hashable, Sendable {
    /// A digest for each of the user's rooms where somebody was typing, ascending.
    package let typists: [UInt64]
    /// Nobody reads more of it than that at a time.
    package static let roomsMax = 64

    package init(_ typists: [UInt64]) {
        precondition(typists.count <= Self.roomsMax, "nobody was told of more")
        self.typists = typists
    }
    package static let none = TypingMark([])
}

extension StreamToken {
    /// What a text is that came as a token.
    package enum Reading: Hashable, Sendable {
        case token(StreamToken)
        /// Of a release that writes another version: whoever has it starts anew.
        case otherVersion(UInt8)
        case garbage
    }

    package var text: String {
        var writer = ByteWriter(reserving: 24 + positions.count * 8)
        writer.u8(presence == nil ? Self.version : Self.versionWithPresence)
        writer.varint(incarnation)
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
            writer.u32(presence.book)
            writer.varint(presence.stamp)
        }
        writer.u32(CRC32C.of(writer.bytes))
        return "s" + Base64.encode(writer.bytes, urlSafe: true)
    }

    package static func read(_ text: String) -> Reading {
        guard text.utf8.count <= textBytesMax, text.utf8.first == UInt8(ascii: "s"),
            let bytes = Base64.decode(text.utf8.dropFirst(), urlSafe: true),
            let version = bytes.first, bytes.count > checksumBytes
        else { return .garbage }
        var end = ByteReader(bytes[(bytes.count - checksumBytes)...])
        let body = bytes.dropLast(checksumBytes)
        guard (try? end.u32()) == CRC32C.of(body) else { return .garbage }
        switch version {
        case Self.version, versionWithPresence:
            let token = StreamToken(body.dropFirst(), version: version)
            return token.map { .token($0) } ?? .garbage
        default: return .otherVersion(version)
        }
    }

    private static var checksumBytes: Int { 4 }

    /// Nil for anything that `text` did not give.
    package init?(_ text: String) {
        guard case .token(let token) = Self.read(text) else { return nil }
        self = token
    }

    private init?(_ bytes: ArraySlice<UInt8>, version: UInt8) {
        var reader = ByteReader(bytes)
        do throws(DecodeError) {
            let incarnation = try reader.varint()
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
            for _ in 0..<(try reader.count(limit: TypingMark.roomsMax)) {
                typists.append(try reader.u64())
            }
            for _ in 0..<(try reader.count(limit: positions.count)) {
                let partition = PartitionID(try reader.u16())
                let until = LogIndex(try reader.varint())
                guard let place = positions.firstIndex(where: { $0.partition == partition }),
                    until <= account
                else { return nil }
                positions[place] = Position(
                    partition,
                    positions[place].index,
                    roomsUntil: until
                )
            }
            let toDevice = StreamPosition(try reader.varint())
            let presence =
                version == Self.versionWithPresence
                ? PresenceMark(book: try reader.u32(), stamp: try reader.varint()) : nil
            try reader.expectEnd()
            guard account.raw < Self.indexEnd else { return nil }
            self.init(
                incarnation: incarnation,
                account: account,
                positions: positions,
                typing: TypingMark(typists)
            )
            self.toDevice = toDevice
            self.presence = presence
        } catch {
            return nil
        }
    }
}
