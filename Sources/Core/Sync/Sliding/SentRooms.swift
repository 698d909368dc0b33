package import MatrixModel
import Primitives

/// The rooms that were sent on a sliding sync connection, and the configuration with which each was
/// sent.
///
/// The client carries this value in `pos`, so any node can continue the connection and no node
/// stores it. Most clients know either few rooms or nearly all, so it consists of a default and a
/// list of exceptions.
package struct SentRooms: Hashable, Sendable {
    /// The required state and the timeline limit with which a room was sent.
    package struct SentConfiguration: Hashable, Sendable {
        /// The `digest` of the required state.
        package let state: UInt64
        package let timelineLimit: Int

        package init(_ detail: SlidingSyncParameters.Detail) {
            state = detail.required.digest
            timelineLimit = detail.timelineLimit
        }

        fileprivate init(state: UInt64, timelineLimit: Int) {
            self.state = state
            self.timelineLimit = timelineLimit
        }
    }

    /// The configuration of all rooms that are not exceptions, or nil if they were not sent.
    package let others: SentConfiguration?
    /// The rooms that differ from `others`, keyed by `roomHash`.
    private let exceptions: [UInt64: SentConfiguration?]

    /// The maximum number of exceptions. The client sends them with each request, so they must fit
    /// in the request line.
    package static let exceptionsMax = 1_000
    private static let configurationsMax = 32

    package static let none = SentRooms([])

    /// - Parameter rooms: All rooms of the user, each with the configuration with which it was
    ///   sent, or nil if it was not sent.
    package init(_ rooms: [(roomID: RoomID, way: SentConfiguration?)]) {
        var counts: [SentConfiguration?: Int] = [:]
        for room in rooms { counts[room.way, default: 0] += 1 }
        // The most common configuration leaves the fewest exceptions. Ties are broken in the same
        // way on every node.
        let mostCommon = counts.max {
            ($0.value, $0.key?.state ?? 0, $0.key?.timelineLimit ?? 0)
                < ($1.value, $1.key?.state ?? 0, $1.key?.timelineLimit ?? 0)
        }
        let exceedsLimits =
            counts.count > Self.configurationsMax
            || rooms.count - (mostCommon?.value ?? 0) > Self.exceptionsMax
        // If the exceptions do not fit, some rooms are treated as unsent and will be sent again.
        others = exceedsLimits ? nil : mostCommon?.key
        var configurations = Set<SentConfiguration>()
        var exceptions: [UInt64: SentConfiguration?] = [:]
        for room in rooms where room.way != others {
            if exceedsLimits, let configuration = room.way {
                guard exceptions.count < Self.exceptionsMax,
                    configurations.count < Self.configurationsMax
                        || configurations.contains(configuration)
                else { continue }
                configurations.insert(configuration)
            }
            exceptions[Self.roomHash(room.roomID)] = .some(room.way)
        }
        self.exceptions = exceptions
    }

    package subscript(_ roomID: RoomID) -> SentConfiguration? {
        if exceptions.isEmpty { return others }
        return exceptions[Self.roomHash(roomID)] ?? others
    }

    /// Whether there are no exceptions.
    package var isUniform: Bool { exceptions.isEmpty }

    package var exceptionCount: Int { exceptions.count }

    /// Whether no room was sent.
    package var isEmpty: Bool { others == nil && exceptions.isEmpty }

    /// Returns a 40-bit FNV-1a hash of the room ID. Collisions among one user's rooms are very
    /// unlikely.
    private static func roomHash(_ roomID: RoomID) -> UInt64 {
        var hash: UInt64 = 0xCBF2_9CE4_8422_2325
        for byte in roomID.utf8 { hash = (hash ^ UInt64(byte)) &* 0x100_0000_01B3 }
        return (hash ^ hash >> 40) & 0xFF_FFFF_FFFF
    }
}

extension SentRooms {
    /// Encodes the configurations, the 1-based index of `others` (0 for not sent), and the hashes
    /// of the exceptions grouped by configuration.
    func encode(into writer: inout ByteWriter) {
        let byConfiguration = Dictionary(grouping: exceptions.keys) { exceptions[$0] ?? nil }
        let configurations = Set((byConfiguration.keys + [others]).compactMap { $0 })
            .sorted { ($0.state, $0.timelineLimit) < ($1.state, $1.timelineLimit) }
        writer.varint(configurations.count)
        for configuration in configurations {
            writer.u64(configuration.state)
            writer.varint(configuration.timelineLimit)
        }
        writer.varint(others.flatMap { configurations.firstIndex(of: $0) }.map { $0 + 1 } ?? 0)
        for configuration in [nil] + configurations.map(Optional.some) {
            let roomHashes = byConfiguration[configuration]?.sorted() ?? []
            writer.varint(roomHashes.count)
            for roomHash in roomHashes {
                writer.u8(UInt8(roomHash >> 32))
                writer.u32(UInt32(truncatingIfNeeded: roomHash))
            }
        }
    }

    init(from reader: inout ByteReader) throws(DecodeError) {
        var configurations: [SentConfiguration?] = [nil]
        for _ in 0..<(try reader.count(limit: Self.configurationsMax)) {
            let state = try reader.u64()
            configurations.append(
                SentConfiguration(
                    state: state,
                    timelineLimit: try reader.count(limit: EventFilter.limitMax)
                )
            )
        }
        others = configurations[try reader.count(limit: configurations.count - 1)]
        var exceptions: [UInt64: SentConfiguration?] = [:]
        for configuration in configurations {
            for _ in 0..<(try reader.count(limit: Self.exceptionsMax)) {
                let high = UInt64(try reader.u8())
                exceptions[high << 32 | UInt64(try reader.u32())] = .some(configuration)
            }
        }
        self.exceptions = exceptions
    }
}

/// The `pos` token of sliding sync: the client's stream position and the rooms that were sent to
/// it.
package struct SlidingPosition: Hashable, Sendable {
    package static let version: UInt8 = 2

    package var stream: StreamToken
    package var rooms: SentRooms
    package var scopes = SentScopes()
    /// A checksum of the user and device, so that no other device can continue from this position.
    package let owner: UInt32

    package init(stream: StreamToken, rooms: SentRooms, user: UserID, device: DeviceID) {
        self.stream = stream
        self.rooms = rooms
        owner = Self.owner(user, device)
    }

    fileprivate static func owner(_ user: UserID, _ device: DeviceID) -> UInt32 {
        CRC32C.of(Array("\(user)\u{0}\(device)".utf8))
    }

    /// The text form: a stream token, a dot, and the URL-safe base64 of version u8 ‖ owner u32 ‖
    /// rooms ‖ scopes ‖ CRC-32C of the preceding fields.
    package var text: String {
        var writer = ByteWriter(reserving: 32)
        writer.u8(Self.version)
        writer.u32(owner)
        rooms.encode(into: &writer)
        scopes.encode(into: &writer)
        writer.u32(CRC32C.of(writer.bytes))
        return stream.text + "." + Base64.encode(writer.bytes, urlSafe: true)
    }

    /// Returns `text`, without encoding the rooms again if they are those of the previous position.
    package func text(after previous: SlidingPosition?, _ previousText: String?) -> String {
        guard let previous, let previousText,
            (previous.owner, previous.scopes, previous.rooms) == (owner, scopes, rooms),
            let dot = previousText.utf8.lastIndex(of: UInt8(ascii: "."))
        else { return text }
        return stream.text + previousText[dot...]
    }

    /// The result of parsing a `pos` token.
    package enum ParseResult: Hashable, Sendable {
        case position(SlidingPosition)
        /// The token is from Synapse or has another format version. The client must start again.
        case otherVersion
        /// The token is malformed or belongs to another device.
        case unknown
    }

    package static func read(_ text: String, by user: UserID, _ device: DeviceID) -> ParseResult {
        // Synapse's positions have the form `1/s43_…`. After an error, the client would start again
        // without a position, and would keep the rooms that its user has left since.
        if text.utf8.drop(while: { (0x30...0x39).contains($0) }).starts(with: "/s".utf8) {
            return .otherVersion
        }
        let parts = text.utf8.split(separator: UInt8(ascii: "."), maxSplits: 1)
        guard parts.count == 2, text.utf8.count <= StreamToken.textBytesMax,
            let bytes = Base64.decode(parts[1], urlSafe: true), bytes.count > 9
        else { return .unknown }
        var end = ByteReader(bytes[(bytes.count - 4)...])
        let body = bytes.dropLast(4)
        var reader = ByteReader(body)
        do throws(DecodeError) {
            guard try end.u32() == CRC32C.of(body) else { return .unknown }
            guard try reader.u8() == version else { return .otherVersion }
            guard try reader.u32() == owner(user, device) else { return .unknown }
            let rooms = try SentRooms(from: &reader)
            let scopes = try SentScopes(from: &reader)
            try reader.expectEnd()
            switch StreamToken.read(String(decoding: parts[0], as: UTF8.self)) {
            case .invalid: return .unknown
            case .otherVersion: return .otherVersion
            case .token(let stream):
                var position = Self(stream: stream, rooms: rooms, user: user, device: device)
                position.scopes = scopes
                return .position(position)
            }
        } catch {
            return .unknown
        }
    }
}
