import BackupFormat
import Primitives
import Testing

/// Tests the erasure code that protects the files of a backup.
@Suite("Parity")
struct ParityTests {
    private static let magic = "57424c5052545931"
    private static let sizes = [
        1, 2, 1_000, 16_383, 16_384, 16_385, 65_535, 65_536, 65_537, 98_304, 131_072, 1_000_003,
        3 << 20,
    ]

    private func content(_ count: Int) -> [UInt8] {
        var random = SeededGenerator(seed: UInt64(count))
        return (0..<count).map { _ in UInt8(truncatingIfNeeded: random.next()) }
    }

    private func encode(_ file: [UInt8], copyBytesMax: Int) -> [UInt8] {
        var offset = 0
        return Parity.encode(count: file.count, copyBytesMax: copyBytesMax) { count in
            defer { offset += count }
            return Array(file[offset..<offset + count])
        }
    }

    private func rebuild(_ remains: [UInt8], with parity: [UInt8]) -> [UInt8]? {
        Parity.rebuild(with: parity, bytesMax: 4 << 20) { Array(remains.prefix($0)) }
    }

    private func inverting(_ range: Range<Int>, of file: [UInt8]) -> [UInt8] {
        var changed = file
        for index in range.clamped(to: file.indices) { changed[index] ^= 0xFF }
        return changed
    }

    /// A separate implementation of CRC-32C and of the Cauchy matrix over GF(256) gave these values.
    @Test("A copy and a file of several shards have their golden bytes")
    func golden() {
        let copy = Self.magic + "090901" + "e3069283" + "e3069283" + "313233343536373839"
        #expect(hexadecimal(Parity.encode(Array("123456789".utf8))) == copy)

        let parity = encode((0..<2_500).map { UInt8($0 % 251) }, copyBytesMax: 0)
        let header = [
            Self.magic, "c413", "8008", "08", "2af62c0c123f5acc6f306c49",
            "1d13f9caa59305cda755a8eed340b868a408d81d0a18a7aa82e56a44de8e01dc",
        ]
        #expect(hexadecimal(Array(parity.dropLast(8 << 10))) == header.joined())
        #expect(CRC32C.of(parity.suffix(8 << 10)) == 0xA0DA_8C2F)
    }

    @Test(
        "A flipped bit, a block of 4 KiB and a changed end are repaired",
        arguments: sizes,
        [Parity.mediaCopyBytesMax, Parity.objectCopyBytesMax]
    )
    func repairs(count: Int, copyBytesMax: Int) {
        let file = content(count)
        let parity = encode(file, copyBytesMax: copyBytesMax)
        var random = SeededGenerator(seed: UInt64(count + copyBytesMax))
        var damaged = ["intact": file, "longer": file + [1]]
        for offset in [0, count - 1, Int.random(in: 0..<count, using: &random)] {
            var flipped = file
            flipped[offset] ^= 1 << UInt8.random(in: 0..<8, using: &random)
            damaged["bit at \(offset)"] = flipped
            damaged["block at \(offset)"] = inverting(offset..<offset + 4_096, of: file)
        }
        for cut in [1, 4_096, count / 16] { damaged["cut by \(cut)"] = Array(file.dropLast(cut)) }
        let failures = damaged.filter { rebuild($0.value, with: parity) != file }.keys.sorted()
        #expect(failures == [])
    }

    @Test(
        "A missing file is rebuilt only if it is small",
        arguments: sizes,
        [Parity.mediaCopyBytesMax, Parity.objectCopyBytesMax]
    )
    func missing(count: Int, copyBytesMax: Int) {
        let file = content(count)
        let rebuilt = rebuild([], with: encode(file, copyBytesMax: copyBytesMax))
        #expect(rebuilt.map { $0 == file } == (count <= copyBytesMax ? true : nil))
    }

    @Test("The parity of an empty file has one shard with a zero")
    func empty() {
        let expected = Self.magic + "000101" + "00000000" + "527d5351" + "00"
        #expect(hexadecimal(Parity.encode([])) == expected)
    }

    @Test("Each intact parity shard replaces one damaged shard, and no more")
    func limit() {
        // This file has 80 shards of 1 KiB, and 8 parity shards.
        let file = content(80 << 10)
        let parity = Parity.encode(file)
        var random = SeededGenerator(seed: 1)
        for lostParity in 0...8 {
            var remains = parity
            for shard in (1...8).shuffled(using: &random).prefix(lostParity) {
                remains[parity.count - shard * 1_024] ^= 1
            }
            for extra in 0...1 {
                var damaged = file
                for shard in (0..<80).shuffled(using: &random).prefix(8 - lostParity + extra) {
                    damaged[shard * 1_024 + 7] ^= 1
                }
                for parity in [remains, Array(parity.dropLast(lostParity * 1_024))] {
                    let isExact = rebuild(damaged, with: parity).map { $0 == file }
                    #expect(isExact == (extra == 0 ? true : nil), "\(lostParity) are lost")
                }
            }
        }
    }

    @Test("An invalid header is refused before the file is read")
    func invalidHeaders() throws {
        func header(_ count: UInt64, _ shardBytes: UInt64, _ parityCount: UInt64) -> [UInt8] {
            var writer = ByteWriter(reserving: 64)
            writer.raw(Array("WBLPRTY1".utf8))
            for number in [count, shardBytes, parityCount] { writer.varint(number) }
            return writer.bytes + [UInt8](repeating: 0, count: 4_096)
        }
        let valid = Parity.encode(content(100))
        let headers =
            [
                header(.max, 1, 1), header(1_001, 1_001, 1), header(0, 0, 1), header(100, .max, 1),
                header(100, 101, 1), header(1_000, 0, 1), header(256, 1, 0), header(255, 1, 2),
                header(100, 100, .max), inverting(0..<1, of: valid),
            ] + (0..<valid.count - 100).map { Array(valid.prefix($0)) }
        for parity in headers {
            var isRead = false
            let rebuilt = Parity.rebuild(with: parity, bytesMax: 1_000) { _ in
                isRead = true
                return []
            }
            #expect(rebuilt == nil && !isRead, "\(hexadecimal(Array(parity.prefix(32))))")
        }
    }

    @Test("A changed byte in the header never gives other contents")
    func damagedHeader() {
        let file = content(70_000)
        let (parity, damaged) = (Parity.encode(file), inverting(5_000..<5_001, of: file))
        for offset in 0..<parity.count - (8 << 10) {
            let rebuilt = rebuild(damaged, with: inverting(offset..<offset + 1, of: parity))
            let isWrong = rebuilt != nil && rebuilt != file
            #expect(!isWrong, "offset \(offset)")
        }
    }

    @Test("Parity adds less than 10 % to a file of at least 128 KiB")
    func overhead() {
        for count in Array(stride(from: 128 << 10, to: 300_000, by: 4_097)) + [1 << 20, 8 << 20] {
            let size = Parity.encode([UInt8](repeating: 1, count: count)).count
            #expect(size * 10 < count)
        }
    }
}
