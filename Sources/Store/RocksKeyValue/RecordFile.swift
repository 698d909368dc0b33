import Primitives

/// A reader and writer for the framing of RocksDB's write-ahead log files and MANIFEST
/// (`db/log_format.h`).
///
/// A file consists of 32 KiB blocks, and a block of fragments. A fragment has a masked CRC-32C (4
/// bytes), a length (2), a type (1) and its data, with little-endian numbers. A record consists of
/// one or more fragments and may span blocks. A remainder of a block that is too short for a header
/// is filled with zeros.
package struct RecordFile: Sendable {
    static let blockBytes = 32_768
    private static let headerBytes = 7

    private enum FragmentType: UInt8 {
        case full = 1, first, middle, last
    }

    /// The intact records, in order.
    package private(set) var records: [[UInt8]] = []
    /// The offset of the first corrupt byte that precedes intact records or was itself once intact.
    /// An end that was never written is not corruption.
    package private(set) var corruptAt: Int?
    /// The offset of the first bytes that are not part of any fragment, regardless of what follows.
    /// They are either corruption or the remains of unacknowledged writes after a power failure.
    package private(set) var unreadableAt: Int?

    /// Reads a file and skips its corrupt parts, whereas RocksDB stops at the first corrupt byte or
    /// rejects the file.
    ///
    /// The length of a corrupt fragment cannot be trusted, so the rest of its block is skipped too,
    /// unless all following fragments in the block are valid.
    package init(reading file: [UInt8]) {
        var firstError: Int?
        /// The fragments read so far of an incomplete record.
        var open: [UInt8]?
        var block = 0
        while block < file.count {
            let end = min(block + Self.blockBytes, file.count)
            var offset = block
            while end - offset >= Self.headerBytes {
                guard let fragment = WALFragment(file, at: offset, before: end) else {
                    firstError = firstError ?? offset
                    if unreadableAt == nil, !Self.isCutOff(file, at: offset, before: end) {
                        unreadableAt = offset
                    }
                    open = nil
                    guard let next = Self.next(file, after: offset, before: end) else { break }
                    offset = next
                    continue
                }
                if fragment.hasWrongLength { corruptAt = corruptAt ?? firstError ?? offset }
                offset = fragment.bytes.upperBound
                switch fragment.type {
                case .full, .first: open = Array(file[fragment.bytes])
                // A fragment without the start of its record belongs to the lost data.
                case .middle, .last: open?.append(contentsOf: file[fragment.bytes])
                }
                guard fragment.type == .full || fragment.type == .last, let record = open else {
                    continue
                }
                records.append(record)
                open = nil
                corruptAt = corruptAt ?? firstError
            }
            block += Self.blockBytes
        }
    }

    /// Returns whether the file ends inside the fragment at `offset`, as it does after an
    /// interrupted write. A corrupt length can also point beyond the file, but then an intact
    /// fragment follows.
    private static func isCutOff(_ file: [UInt8], at offset: Int, before end: Int) -> Bool {
        let begin = offset + headerBytes
        guard begin + WALFragment.length(file, at: offset) > file.count else { return false }
        return !stride(from: begin, through: end - headerBytes, by: 1).contains {
            WALFragment(file, at: $0, before: end) != nil
        }
    }

    /// Returns the offset at which to continue in the block after a corrupt fragment, or nil to
    /// skip the block.
    private static func next(_ file: [UInt8], after offset: Int, before end: Int) -> Int? {
        let next = offset + headerBytes + WALFragment.length(file, at: offset)
        var proven = next
        while end - proven >= headerBytes {
            guard let fragment = WALFragment(file, at: proven, before: end),
                !fragment.hasWrongLength
            else {
                return nil
            }
            proven = fragment.bytes.upperBound
        }
        return next < proven ? next : nil
    }

    private struct WALFragment {
        let type: FragmentType
        let bytes: Range<Int>
        /// Whether the length field is wrong, and the fragment really extends to the end of its
        /// block or of the file.
        let hasWrongLength: Bool

        static func length(_ file: [UInt8], at offset: Int) -> Int {
            Int(file[offset + 4]) | Int(file[offset + 5]) << 8
        }

        /// Fails unless the checksum matches.
        init?(_ file: [UInt8], at offset: Int, before end: Int) {
            guard let type = FragmentType(rawValue: file[offset + 6]) else { return nil }
            let begin = offset + RecordFile.headerBytes
            let stored = (0..<4).reduce(UInt32(0)) { $0 | UInt32(file[offset + $1]) << (8 * $1) }
            func fits(_ last: Int) -> Bool {
                last <= end && RecordFile.checksum(file[(begin - 1)..<last]) == stored
            }
            self.type = type
            let stated = begin + Self.length(file, at: offset)
            if fits(stated) {
                bytes = begin..<stated
                hasWrongLength = false
            } else if stated != end, fits(end) {
                bytes = begin..<end
                hasWrongLength = true
            } else {
                return nil
            }
        }
    }

    /// Returns the checksum of the type and data. It is masked, because a CRC of data that contains
    /// CRCs is weak.
    private static func checksum(_ bytes: ArraySlice<UInt8>) -> UInt32 {
        let plain = CRC32C.of(bytes)
        return (plain >> 15 | plain << 17) &+ 0xA282_EAD8
    }

    /// Encodes a file that contains these records.
    package static func encode(_ records: [[UInt8]]) -> [UInt8] {
        var file: [UInt8] = []
        file.reserveCapacity(records.reduce(0) { $0 + $1.count + 2 * headerBytes })
        for record in records {
            var written = 0
            repeat {
                var room = blockBytes - file.count % blockBytes
                if room < headerBytes {
                    file.append(contentsOf: repeatElement(0, count: room))
                    room = blockBytes
                }
                let count = min(record.count - written, room - headerBytes)
                let isLast = written + count == record.count
                let type: FragmentType =
                    written == 0 ? (isLast ? .full : .first) : (isLast ? .last : .middle)
                let bytes = [type.rawValue] + record[written..<(written + count)]
                let checksum = checksum(bytes[...])
                for shift in 0..<4 {
                    file.append(UInt8(truncatingIfNeeded: checksum >> (8 * shift)))
                }
                file.append(UInt8(truncatingIfNeeded: count))
                file.append(UInt8(truncatingIfNeeded: count >> 8))
                file += bytes
                written += count
            } while written < record.count
        }
        return file
    }
}
