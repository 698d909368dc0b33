package import MatrixModel
import Primitives

/// Which of a user's rooms the client of a sliding connection knows, and how it was told of them. The client
/// carries it in its `pos`, so that any node goes on from there and none remembers it. Most clients know either
/// few rooms or all but a few: only the exceptions are named.
package struct ToldRooms: Hashable, Sendable {
    /// How a room was told: what was wanted of its state, and how much of its timeline.
    package struct Way: Hashable, Sendable {
        /// `digest` of the required state.
        package let state: UInt32
        package let timelineLimit: Int

        package init(_ detail: SlidingWishes.Detail) {
            state = Self.digest(detail.required)
            timelineLimit = detail.timelineLimit
        }

        fileprivate init(state: UInt32, timelineLimit: Int) {
            self.state = state
            self.timelineLimit = timelineLimit
        }

        package static func digest(_ required: RequiredState) -> UInt32 {
            CRC32C.of(Array(required.text.utf8))
        }
    }

    /// All rooms that are not named; nil for not told.
    package let others: Way?
    /// By mark.
    private let named: [UInt64: Way?]

    /// So many rooms at most are named: what a client sends back with each request has to fit into a line.
    package static let namedMax = 1_000
    private static let waysMax = 32

    package static let none = ToldRooms([])

    /// - Parameter rooms: all that the user has, each with how it was told by now; nil for not at all.
    package init(_ rooms: [(roomID: RoomID, way: Way?)]) {
        var tally: [Way?: Int] = [:]
        for room in rooms { tally[room.way, default: 0] += 1 }
        // The more rooms have it, the fewer are named. Of equals the same one is taken on every node.
        let usual = tally.max {
            ($0.value, $0.key?.state ?? 0, $0.key?.timelineLimit ?? 0)
                < ($1.value, $1.key?.state ?? 0, $1.key?.timelineLimit ?? 0)
        }
        let isTooMuch =
            tally.count > Self.waysMax || rooms.count - (usual?.value ?? 0) > Self.namedMax
        // Whoever was told of more rooms than can be named is told of some again.
        others = isTooMuch ? nil : usual?.key
        var ways = Set<Way>()
        var named: [UInt64: Way?] = [:]
        for room in rooms where room.way != others {
            if isTooMuch, let way = room.way {
                guard named.count < Self.namedMax, ways.count < Self.waysMax || ways.contains(way)
                else { continue }
                ways.insert(way)
            }
            named[Self.mark(room.roomID)] = .some(room.way)
        }
        self.named = named
    }

    package subscript(_ roomID: RoomID) -> Way? {
        if named.isEmpty { return others }
        return named[Self.mark(roomID)] ?? others
    }

    /// No room is named.
    package var areAlike: Bool { named.isEmpty }

    /// No room was told.
    package var isEmpty: Bool { others == nil && named.isEmpty }

    /// 40 bits of a hash (FNV-1a): rooms of one user hardly ever share them.
    private static func mark(_ roomID: RoomID) -> UInt64 {
        var hash: UInt64 = 0xCBF2_9CE4_8422_2325
        for byte in roomID.utf8 { hash = (hash ^ UInt64(byte)) &* 0x100_0000_01B3 }
        return (hash ^ hash >> 40) & 0xFF_FFFF_FFFF
    }
}

extension ToldRooms {
    /// Ways, which of them the others have (from 1; 0 for not told), and the marks of those named by way.
    func encode(into writer: inout ByteWriter) {
        let byWay = Dictionary(grouping: named.keys) { named[$0] ?? nil }
        let ways = Set((byWay.keys + [others]).compactMap { $0 })
            .sorted { ($0.state, $0.timelineLimit) < ($1.state, $1.timelineLimit) }
        writer.varint(ways.count)
        for way in ways {
            writer.u32(way.state)
            writer.varint(way.timelineLimit)
        }
        writer.varint(others.flatMap { ways.firstIndex(of: $0) }.map { $0 + 1 } ?? 0)
        for way in [nil] + ways.map(Optional.some) {
            let marks = byWay[way]?.sorted() ?? []
            writer.varint(marks.count)
            for mark in marks {
                writer.u8(UInt8(mark >> 32))
                writer.u32(UInt32(truncatingIfNeeded: mark))
            }
        }
    }

    init(from reader: inout ByteReader) throws(DecodeError) {
        var ways: [Way?] = [nil]
        for _ in 0..<(try reader.count(limit: Self.waysMax)) {
            let state = try reader.u32()
            ways.append(
                Way(state: state, timelineLimit: try reader.count(limit: EventFilter.limitMax))
            )
        }
        others = ways[try reader.count(limit: ways.count - 1)]
        var named: [UInt64: Way?] = [:]
        for way in ways {
            for _ in 0..<(try reader.count(limit: Self.namedMax)) {
                let high = UInt64(try reader.u8())
                named[high << 32 | UInt64(try reader.u32())] = .some(way)
            }
        }
        self.named = named
    }
}

/// `pos` of a sliding sync: where the client's stream was read up to, and which rooms it was told of.
package struct SlidingPosition: Hashable, Sendable {
    package static let version: UInt8 = 1

    package var stream: StreamToken
    package var rooms: ToldRooms
    /// Whose it is: nobody else can go on from it.
    package let owner: UInt32

    package init(stream: StreamToken, rooms: ToldRooms, user: UserID, device: DeviceID) {
        self.stream = stream
        self.rooms = rooms
        owner = Self.owner(user, device)
    }

    fileprivate static func owner(_ user: UserID, _ device: DeviceID) -> UInt32 {
        CRC32C.of(Array("\(user)\u{0}\(device)".utf8))
    }

    /// A stream token, a dot, and the URL-safe base64 of version u8 ‖ owner u32 ‖ rooms ‖ CRC-32C of all that.
    package var text: String {
        var writer = ByteWriter(reserving: 32)
        writer.u8(Self.version)
        writer.u32(owner)
        rooms.encode(into: &writer)
        writer.u32(CRC32C.of(writer.bytes))
        return stream.text + "." + Base64.encode(writer.bytes, urlSafe: true)
    }

    package enum Reading: Hashable, Sendable {
        case position(SlidingPosition)
        /// Of a release that writes another version: whoever has it starts anew.
        case otherVersion
        /// Broken, or another device's.
        case unknown
    }

    package static func read(_ text: String, by user: UserID, _ device: DeviceID) -> Reading {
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
            let rooms = try ToldRooms(from: &reader)
            try reader.expectEnd()
            switch StreamToken.read(String(decoding: parts[0], as: UTF8.self)) {
            case .garbage: return .unknown
            case .otherVersion: return .otherVersion
            case .token(let stream):
                return .position(
                    SlidingPosition(stream: stream, rooms: rooms, user: user, device: device)
                )
            }
        } catch {
            return .unknown
        }
    }
}
