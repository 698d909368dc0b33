import Encryption
import KeyValue
import Primitives
import RaftSnapshots

/// A model of one partition's Raft snapshots on one node's disk, built from all synced writes. It
/// does not reflect bit flips.
///
/// See `Specs/Formats/RaftSnapshot.md`.
struct DurableSnapshots {
    /// The kinds of row. The tag follows the partition in each key.
    private static let descriptionTag: UInt8 = 1
    private static let chunkTag: UInt8 = 2
    static let truncationTag: UInt8 = 3

    private(set) var current: RaftSnapshot?
    /// Whether `current` or one of its chunks has changed since the last check.
    var needsCheck = false
    private var rows: [[UInt8]: [UInt8]] = [:]

    /// The index of the current snapshot, or zero.
    var index: LogIndex { current?.index ?? .zero }

    /// Whether the disk has chunks that do not belong to the current snapshot.
    var hasOtherChunks: Bool { rows.count > current.map { $0.chunks.count + 1 } ?? 0 }

    /// Returns a chunk of the current snapshot.
    func chunk(_ number: Int) -> [UInt8]? {
        guard let current else { return nil }
        var key = Self.chunkPrefix(of: current)
        key.u32(UInt32(number))
        return rows[key.bytes]
    }

    mutating func apply(_ operation: WriteBatch.Operation) throws(DecodeError) {
        switch operation {
        case .put(let key, let value, _): try set(Array(key), to: Array(value))
        case .delete(let key, _): try set(Array(key), to: nil)
        case .deleteRange(let lower, let upper, _):
            let deleted = rows.keys.filter {
                !$0.lexicographicallyPrecedes(lower) && $0.lexicographicallyPrecedes(upper)
            }
            for key in deleted { try set(key, to: nil) }
        }
    }

    private mutating func set(_ key: [UInt8], to value: [UInt8]?) throws(DecodeError) {
        guard key[2] != Self.truncationTag else { return }
        rows[key] = value
        if key[2] == Self.descriptionTag {
            current = nil
            if let value { current = try RaftSnapshot(versioned: value.dropFirst(Digest.count)) }
            needsCheck = true
        } else if let current, key.starts(with: Self.chunkPrefix(of: current).bytes) {
            needsCheck = true
        }
    }

    private static func chunkPrefix(of snapshot: RaftSnapshot) -> ByteWriter {
        var key = ByteWriter(reserving: 15)
        key.u16(snapshot.partition.raw)
        key.u8(chunkTag)
        key.u64(snapshot.index.raw)
        return key
    }
}
