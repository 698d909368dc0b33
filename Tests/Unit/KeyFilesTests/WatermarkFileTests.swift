import Encryption
import Glibc
import KeyFiles
import KeyValue
import MessageLog
import Primitives
import Testing

/// Tests of `WatermarkFile`, which stores the durability watermark in two alternating slots.
@Suite("The durability watermark file")
struct WatermarkFileTests {
    private let directory = TemporaryDirectory()
    private let ring = KeyRing.create(
        root: SecretKey(drawnBy: Entropy.bytes),
        milliseconds: 0,
        random: Entropy.bytes
    )
    private var authenticator: FileAuthenticator { FileAuthenticator(ring.authenticating(.all)) }
    private var path: String { directory.file("MARK") }

    private func watermark(_ last: UInt64, partitions: Int = 3) -> DurabilityWatermark {
        DurabilityWatermark(
            bootEpoch: 2,
            entries: (0..<partitions).map {
                WatermarkEntry(
                    partition: PartitionID(UInt16($0)),
                    hardState: LogHardState(term: Term(last)),
                    lastIndex: LogIndex(last),
                    chain: Digest(of: [UInt8(truncatingIfNeeded: last)])
                )
            }
        )
    }

    private func found() throws -> DurabilityWatermark? {
        let file = try WatermarkFile(path: path, partitions: 3, authenticator: authenticator)
        return file.found
    }

    @Test("Reopening the file returns the last watermark written")
    func roundTrip() throws {
        var file = try WatermarkFile(path: path, partitions: 3, authenticator: authenticator)
        let (isNew, nothing) = (file.isNew, file.found == nil)
        #expect(isNew && nothing)
        for last in 1...5 as ClosedRange<UInt64> {
            try file.write(watermark(last))
            let again = try #require(try found())
            #expect(again.entries == watermark(last).entries && again.sequence == last)
        }
        var reopened = try WatermarkFile(path: path, partitions: 3, authenticator: authenticator)
        let isOld = !reopened.isNew
        #expect(isOld)
        try reopened.write(watermark(9))
        #expect(try found()?.sequence == 6)
        #expect(directory.read("MARK")?.count == 2 * 4_096)
    }

    @Test("A watermark without a MAC is accepted only until the key ring requires one")
    func forged() throws {
        let slot = WatermarkCodec.encode(watermark(1))
        directory.write("MARK", slot + [UInt8](repeating: 0, count: 8_192 - slot.count))
        #expect(try found() == nil)
        var old = try WatermarkFile(
            path: path,
            partitions: 3,
            authenticator: FileAuthenticator(ring)
        )
        let accepted = old.found
        #expect(accepted == watermark(1))
        try old.write(watermark(2))
        #expect(try found()?.entries == watermark(2).entries)
        #expect(try found() == directory.read("MARK").flatMap { WatermarkCodec.newest(in: $0) })
    }

    @Test("One torn slot leaves the previous watermark, and two torn slots leave none")
    func torn() throws {
        var file = try WatermarkFile(path: path, partitions: 3, authenticator: authenticator)
        for last in 1...4 as ClosedRange<UInt64> { try file.write(watermark(last)) }
        var bytes = try #require(directory.read("MARK"))
        bytes[60] ^= 0xFF
        directory.write("MARK", bytes)
        #expect(try found()?.entries == watermark(3).entries, "sequence 4 is in the first slot")
        bytes[4_096 + 60] ^= 0xFF
        directory.write("MARK", bytes)
        let corrupt = try WatermarkFile(path: path, partitions: 3, authenticator: authenticator)
        let (nothing, isNew) = (corrupt.found == nil, corrupt.isNew)
        #expect(nothing && !isNew)
    }

    @Test("A watermark file grows for more partitions and keeps its contents")
    func grows() throws {
        var small = try WatermarkFile(path: path, partitions: 3, authenticator: authenticator)
        try small.write(watermark(7))
        var large = try WatermarkFile(path: path, partitions: 200, authenticator: authenticator)
        let kept = large.found?.entries
        #expect(kept == watermark(7).entries)
        try large.write(watermark(8, partitions: 200))
        #expect(try found()?.entries.count == 200)
        #expect(throws: StoreError.self) { try small.write(watermark(9, partitions: 200)) }
    }

    @Test("Opening a watermark file in a missing directory throws instead of crashing")
    func unwritable() {
        #expect(throws: StoreError.self) {
            _ = try WatermarkFile(
                path: directory.file("none/MARK"),
                partitions: 1,
                authenticator: authenticator
            )
        }
    }
}
