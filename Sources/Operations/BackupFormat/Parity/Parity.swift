import CISAL
import Primitives

/// The Reed-Solomon code with which a damaged file of a backup is rebuilt.
///
/// A file is divided into shards. Its parity file has a checksum of each shard, and further shards
/// of which each can replace any damaged one. Nothing authenticates a parity file, so the caller must
/// verify a rebuilt file.
///
/// - SeeAlso: `Specs/Formats/BackupRepair.md`
package enum Parity {
    /// The end of a parity file's name. Storage filters permit only hexadecimal digits and hyphens.
    package static let suffix = "-ec"
    /// The size up to which the parity of an object is a complete copy.
    package static let objectCopyBytesMax = 64 << 10
    /// The same for uploaded files, of which a backup can have millions.
    package static let mediaCopyBytesMax = 16 << 10

    private static let magic = Array("WBLPRTY1".utf8)
    /// The limit on data shards and parity shards together, which the code's field imposes.
    private static let shardsMax = 256
    private static let shardBytesMin = 1_024
    /// The least parity, which covers a damaged block of 4 KiB at any offset.
    private static let parityBytesMin = 8 << 10

    /// Returns a size that the parity file of a file with `count` bytes does not exceed.
    static func bytesMax(for count: Int) -> Int { count / 8 + 2 * objectCopyBytesMax }

    /// Returns the parity file for `count` bytes.
    ///
    /// - Parameter read: Returns the given number of bytes, in the order of the file.
    package static func encode(
        count: Int,
        copyBytesMax: Int,
        read: (Int) throws -> [UInt8]
    ) rethrows -> [UInt8] {
        var (shardBytes, parityCount) = (max(count, 1), 1)
        if count > copyBytesMax {
            let wanted = max(count / 12, parityBytesMin)
            shardBytes = max((count + wanted).divided(roundingUpBy: shardsMax - 2), shardBytesMin)
            parityCount = wanted.divided(roundingUpBy: shardBytes)
        }
        let dataCount = max(count.divided(roundingUpBy: shardBytes), 1)
        let zeros = [UInt8](repeating: 0, count: parityCount * shardBytes)
        var parity = ShardSums(zeros, matrix: matrix(dataCount, parityCount))
        var writer = ByteWriter(reserving: zeros.count + 4 * shardsMax + 32)
        writer.raw(magic)
        writer.varint(count)
        writer.varint(shardBytes)
        writer.varint(parityCount)
        for index in 0..<dataCount {
            let shard = try read(min(shardBytes, count - index * shardBytes))
            writer.u32(CRC32C.of(shard))
            parity.add(shard[...], column: index)
        }
        for index in 0..<parityCount { writer.u32(CRC32C.of(parity[index])) }
        writer.raw(parity.bytes)
        return writer.bytes
    }

    /// Returns the parity file of an object or a manifest.
    package static func encode(_ bytes: [UInt8]) -> [UInt8] {
        var rest = bytes[...]
        return encode(count: bytes.count, copyBytesMax: objectCopyBytesMax) { count in
            defer { rest = rest.dropFirst(count) }
            return Array(rest.prefix(count))
        }
    }

    /// Rebuilds a file. Returns nil if too many shards are damaged, or if the parity is invalid.
    ///
    /// - Parameter read: Returns what remains of the file, up to the given number of bytes.
    package static func rebuild(
        with parity: [UInt8],
        bytesMax: Int,
        read: (Int) throws -> [UInt8]
    ) rethrows -> [UInt8]? {
        guard let header = try? Header(parity, bytesMax: bytesMax) else { return nil }
        let (size, dataCount) = (header.shardBytes, header.dataCount)
        var file = try read(header.count)
        file += repeatElement(0, count: header.count - file.count)
        func range(_ index: Int) -> Range<Int> {
            index * size..<min((index + 1) * size, header.count)
        }
        func parityShard(_ index: Int) -> ArraySlice<UInt8> {
            header.shards.dropFirst(index * size).prefix(size)
        }
        let lost = (0..<dataCount).filter { CRC32C.of(file[range($0)]) != header.checksums[$0] }
        let rows = (0..<header.parityCount).filter {
            parityShard($0).count == size
                && CRC32C.of(parityShard($0)) == header.checksums[dataCount + $0]
        }.prefix(lost.count)
        guard rows.count == lost.count else { return nil }
        guard !lost.isEmpty else { return file }
        let full = matrix(dataCount, header.parityCount)
        // Without the intact shards, each parity shard is a combination of the lost ones.
        var sums = ShardSums(rows.flatMap(parityShard), matrix: rows.map { full[$0] })
        for index in 0..<dataCount where !lost.contains(index) {
            sums.add(file[range(index)], column: index)
        }
        var square: [UInt8] = rows.flatMap { row in lost.map { full[row][$0] } }
        var inverse = square
        guard gf_invert_matrix(&square, &inverse, Int32(lost.count)) == 0 else { return nil }
        let zeros = [UInt8](repeating: 0, count: sums.bytes.count)
        var found = ShardSums(zeros, matrix: inverse.rows(of: lost.count))
        for row in lost.indices { found.add(sums[row], column: row) }
        for (row, index) in lost.enumerated() {
            file.replaceSubrange(range(index), with: found[row].prefix(range(index).count))
        }
        return file
    }

    /// Returns the coefficients of each parity shard. They form a Cauchy matrix, of which every
    /// square part can be inverted.
    private static func matrix(_ dataCount: Int, _ parityCount: Int) -> [[UInt8]] {
        var all = [UInt8](repeating: 0, count: (dataCount + parityCount) * dataCount)
        gf_gen_cauchy1_matrix(&all, Int32(dataCount + parityCount), Int32(dataCount))
        return Array(all.rows(of: dataCount).dropFirst(dataCount))
    }

    /// The fields of a parity file.
    private struct Header {
        let count: Int
        let shardBytes: Int
        let dataCount: Int
        let parityCount: Int
        var checksums: [UInt32] = []
        /// The parity shards, of which some may be damaged or cut off.
        let shards: ArraySlice<UInt8>

        init(_ bytes: [UInt8], bytesMax: Int) throws {
            var reader = ByteReader(bytes.dropFirst(Parity.magic.count))
            count = try reader.count(limit: bytesMax)
            shardBytes = max(try reader.count(limit: count), 1)
            dataCount = count.divided(roundingUpBy: shardBytes)
            guard bytes.starts(with: Parity.magic), (1..<Parity.shardsMax).contains(dataCount)
            else { throw DecodeError.invalid("the file is not a parity file") }
            parityCount = try reader.count(limit: Parity.shardsMax - dataCount)
            for _ in 0..<dataCount + parityCount { checksums.append(try reader.u32()) }
            shards = bytes.suffix(reader.remaining)
        }
    }
}

/// The product of a matrix and a list of shards, to which the shards are added one at a time.
private struct ShardSums {
    /// One shard for each row of the matrix.
    private(set) var bytes: [UInt8]
    private var tables: [UInt8]
    private let rows: Int
    private let columns: Int

    init(_ initial: [UInt8], matrix: [[UInt8]]) {
        bytes = initial
        rows = matrix.count
        columns = matrix[0].count
        var coefficients = Array(matrix.joined())
        var tables = [UInt8](repeating: 0, count: 32 * coefficients.count)
        ec_init_tables(Int32(columns), Int32(rows), &coefficients, &tables)
        self.tables = tables
    }

    private var shardBytes: Int { bytes.count / rows }

    subscript(row: Int) -> ArraySlice<UInt8> { bytes[row * shardBytes..<(row + 1) * shardBytes] }

    /// Adds a shard. A short one counts as padded with zeros.
    mutating func add(_ shard: ArraySlice<UInt8>, column: Int) {
        let (size, rows, columns) = (shardBytes, rows, Int32(columns))
        precondition(shard.count <= size, "the shard is longer than the sums")
        shard.withUnsafeBufferPointer { input in
            tables.withUnsafeBufferPointer { tables in
                bytes.withUnsafeMutableBufferPointer { sums in
                    var outputs = (0..<rows).map { sums.baseAddress?.advanced(by: $0 * size) }
                    ec_encode_data_update(
                        Int32(input.count),
                        columns,
                        Int32(rows),
                        Int32(column),
                        UnsafeMutablePointer(mutating: tables.baseAddress),
                        UnsafeMutablePointer(mutating: input.baseAddress),
                        &outputs
                    )
                }
            }
        }
    }
}

extension Int {
    fileprivate func divided(roundingUpBy divisor: Int) -> Int { (self + divisor - 1) / divisor }
}

extension [UInt8] {
    fileprivate func rows(of width: Int) -> [[UInt8]] {
        stride(from: 0, to: count, by: width).map { Array(self[$0..<$0 + width]) }
    }
}
