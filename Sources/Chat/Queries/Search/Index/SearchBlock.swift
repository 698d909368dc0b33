import Encryption
import MatrixModel
import Primitives

/// A stored block of the search index: a Bloom filter of the keyed tokens of consecutive events.
///
/// The value reads the filter in place, so it is valid only as long as the bytes that it parsed.
///
/// - SeeAlso: `Specs/Formats/SearchIndex.md`.
struct SearchBlock {
    static let version: UInt8 = 1
    /// The number of small events that fill a block.
    static let eventsMax = 256
    /// The total `weight` at which a block is full.
    static let capacity = 512 << 10

    /// Returns an event's share of a block. Large events count for more, which bounds the work of
    /// rebuilding a block.
    static func weight(ofBytes count: Int) -> Int { max(count, capacity / eventsMax) }

    let range: Range<StreamPosition>
    private let oldest: WallTime
    private let entries: ArraySlice<UInt8>
    private let filter: UnsafeRawBufferPointer

    init(start: StreamPosition, _ value: UnsafeRawBufferPointer) throws(DecodeError) {
        guard value.count >= 5 else { throw .truncated(needed: 5, left: value.count) }
        guard value[0] == Self.version else { throw .unknownVersion(UInt64(value[0])) }
        let split = 5 + Int(value.loadUnaligned(fromByteOffset: 1, as: UInt32.self).bigEndian)
        guard split < value.count else { throw .truncated(needed: split + 1, left: value.count) }
        var reader = ByteReader(Array(value[5..<split]))
        let end = StreamPosition(try reader.varint())
        guard start < end else { throw .invalid("a search block has an empty range") }
        range = start..<end
        oldest = try reader.wallTime()
        entries = reader.rest()
        filter = UnsafeRawBufferPointer(rebasing: value[split...])
    }

    /// Returns the senders for whom the filter contains all tokens of a spelling of a query.
    ///
    /// - Parameter hashes: Returns the query's tokens, hashed under the given keys, or nil if these
    ///   keys no longer exist.
    func candidates(
        _ hashes: (ContentKeyID) -> [[UInt64]]?
    ) throws(DecodeError) -> SearchCandidates {
        var senders: Set<UserID> = []
        var reader = ByteReader(entries)
        while !reader.isAtEnd {
            let sender = try reader.blob()
            let keys = ContentKeyID(
                room: KeyID(try reader.varint()),
                user: KeyID(try reader.varint()),
                epoch: UInt32(truncatingIfNeeded: try reader.varint())
            )
            if keys == .none || hashes(keys)?.contains(where: { $0.allSatisfy(contains) }) == true {
                senders.insert(UserID(trusted: String(decoding: sender, as: UTF8.self)))
            }
        }
        return SearchCandidates(range: range, oldest: oldest, senders: senders)
    }

    private func contains(_ hash: UInt64) -> Bool {
        BloomFilter.allBits(of: hash, byteCount: filter.count) { filter[$0] & $1 != 0 }
    }
}

/// A builder that collects the tokens of consecutive events and encodes them as a `SearchBlock`.
struct SearchBlockBuilder {
    private struct Entry: Hashable {
        let sender: UserID
        let keys: ContentKeyID
    }

    private var oldest = WallTime.distantFuture
    /// The entries in the order of their first use, which makes the encoding deterministic.
    private var entries: [Entry] = []
    private var tokens: [Entry: Set<UInt64>] = [:]

    /// Records the time of an event, whether or not it has text.
    mutating func add(time: WallTime) {
        oldest = min(oldest, time)
    }

    /// Adds the tokens of one text.
    ///
    /// - Parameter keys: The keys that encrypt the text. `.none` makes the sender a candidate for
    ///   every query.
    mutating func add(_ new: Set<UInt64>, by sender: UserID, under keys: ContentKeyID) {
        let entry = Entry(sender: sender, keys: keys)
        if tokens[entry] == nil { entries.append(entry) }
        tokens[entry, default: []].formUnion(new)
    }

    /// Returns the encoded block.
    ///
    /// - Parameter key: Returns the search key for a content key, or nil if it was destroyed.
    func encoded(
        end: StreamPosition,
        key: (ContentKeyID) throws -> SearchHashKey?
    ) rethrows -> [UInt8] {
        var header = ByteWriter()
        header.varint(end.raw)
        header.varint(oldest)
        var hashes: [UInt64] = []
        for entry in entries {
            header.string(entry.sender)
            header.varint(entry.keys.room.raw)
            header.varint(entry.keys.user.raw)
            header.varint(UInt64(entry.keys.epoch))
            guard entry.keys != .none, let key = try key(entry.keys) else { continue }
            hashes += key.hashes(of: Array(tokens[entry] ?? []))
        }
        var block = ByteWriter()
        block.u8(SearchBlock.version)
        block.u32(UInt32(header.count))
        block.raw(header.bytes)
        block.raw(BloomFilter.bytes(containing: hashes))
        return block.bytes
    }
}

/// The layout of a Bloom filter of 64-bit hashes. It accepts about 0.3 % of all absent hashes.
private enum BloomFilter {
    private static let bitsPerHash = 12
    private static let probes = 8
    private static let bytesMin = 8

    static func bytes(containing hashes: [UInt64]) -> [UInt8] {
        let byteCount = max(bytesMin, (hashes.count * bitsPerHash + 7) / 8)
        var bytes = [UInt8](repeating: 0, count: byteCount)
        for hash in hashes {
            _ = allBits(of: hash, byteCount: byteCount) { offset, mask in
                bytes[offset] |= mask
                return true
            }
        }
        return bytes
    }

    /// Passes each bit of a hash to `body`, and returns false as soon as `body` does.
    @inline(__always)
    static func allBits(
        of hash: UInt64,
        byteCount: Int,
        _ body: (_ offset: Int, _ mask: UInt8) -> Bool
    ) -> Bool {
        var word = hash
        for _ in 0..<probes {
            let bit = Int(word.multipliedFullWidth(by: UInt64(byteCount * 8)).high)
            guard body(bit >> 3, 1 << UInt8(bit & 7)) else { return false }
            word &*= 0x9E37_79B9_7F4A_7C15
        }
        return true
    }
}
