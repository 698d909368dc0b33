package import Encryption
package import Primitives

/// A record, kept outside the database, of how far each log was durably written. A node uses it to
/// detect that the database has lost acknowledged writes.
///
/// It lags behind the log by at most one scheduler iteration.
package struct DurabilityWatermark: Hashable, Sendable {
    /// The number of watermarks written. Of the two slots, the one with the higher number is newer.
    package var sequence: UInt64
    /// A number that increases at every start of the node. Peers reject a lower one.
    package var bootEpoch: UInt64
    /// One entry per partition, sorted by partition.
    package private(set) var entries: [WatermarkEntry]

    package init(sequence: UInt64 = 0, bootEpoch: UInt64, entries: [WatermarkEntry] = []) {
        self.sequence = sequence
        self.bootEpoch = bootEpoch
        self.entries = entries.sorted { $0.partition < $1.partition }
    }

    /// Returns the boot epoch of a node that starts and finds this watermark, or none.
    package static func bootEpoch(after found: DurabilityWatermark?) -> UInt64 {
        (found?.bootEpoch ?? 0) + 1
    }

    package func entry(for partition: PartitionID) -> WatermarkEntry? {
        position(of: partition).found.map { entries[$0] }
    }

    /// Returns the entry of a partition, or an empty entry if there is none.
    ///
    /// A missing entry means that the watermark lacks at most the iteration that created the
    /// partition, so nothing was acknowledged.
    package func expectation(for partition: PartitionID) -> WatermarkEntry {
        entry(for: partition)
            ?? WatermarkEntry(
                partition: partition,
                hardState: LogHardState(),
                lastIndex: .zero,
                chain: .zero
            )
    }

    /// Adds or replaces the entry of a partition.
    package mutating func set(_ entry: WatermarkEntry) {
        let location = position(of: entry.partition)
        if let found = location.found {
            entries[found] = entry
        } else {
            entries.insert(entry, at: location.insertion)
        }
    }

    private func position(of partition: PartitionID) -> (found: Int?, insertion: Int) {
        var low = 0
        var high = entries.count
        while low < high {
            let middle = (low + high) / 2
            if entries[middle].partition < partition { low = middle + 1 } else { high = middle }
        }
        let found = low < entries.count && entries[low].partition == partition
        return (found ? low : nil, low)
    }
}

/// The state of one partition's log that was durable when the watermark was written.
package struct WatermarkEntry: Hashable, Sendable {
    package let partition: PartitionID
    package var hardState: LogHardState
    package var lastIndex: LogIndex
    package var chain: Digest

    package init(
        partition: PartitionID,
        hardState: LogHardState,
        lastIndex: LogIndex,
        chain: Digest
    ) {
        self.partition = partition
        self.hardState = hardState
        self.lastIndex = lastIndex
        self.chain = chain
    }
}

extension MessageLog {
    /// The watermark entry to store once the whole log is durable.
    package var watermarkEntry: WatermarkEntry {
        WatermarkEntry(
            partition: partition,
            hardState: hardState,
            lastIndex: tail.index,
            chain: tail.chain
        )
    }
}

/// The codec for a watermark file, which has two slots of equal size that are written alternately.
///
/// See `Specs/Formats/Watermark.md`.
package enum WatermarkCodec {
    private static let magic = Array("WBLMARK1".utf8)
    private static let headerCount = 8 + 8 + 8 + 4 + 4
    private static let entryCount = 2 + 8 + 8 + 8 + 8 + 8 + Digest.count
    private static let checksumCount = 4

    /// Returns the size in bytes of a slot for the given number of partitions. It is a multiple of
    /// 4,096.
    package static func slotCount(partitions: Int) -> Int {
        let needed = headerCount + entryCount * partitions + checksumCount
        return (needed + 4_095) / 4_096 * 4_096
    }

    /// Encodes one slot, without its zero padding.
    package static func encode(_ watermark: DurabilityWatermark) -> [UInt8] {
        var writer = ByteWriter(
            reserving: headerCount + entryCount * watermark.entries.count + checksumCount
        )
        writer.raw(magic)
        writer.u64(watermark.sequence)
        writer.u64(watermark.bootEpoch)
        writer.u32(UInt32(watermark.entries.count))
        writer.u32(UInt32(entryCount))
        for entry in watermark.entries {
            writer.u16(entry.partition.raw)
            writer.u64(entry.hardState.replica.raw)
            writer.u64(entry.hardState.term.raw)
            writer.u64(entry.hardState.vote.raw)
            writer.u64(entry.hardState.cuts)
            writer.u64(entry.lastIndex.raw)
            entry.chain.withUnsafeBytes { writer.bytes.append(contentsOf: $0) }
        }
        writer.u32(CRC32C.of(writer.bytes))
        return writer.bytes
    }

    /// Decodes one slot, and throws unless it is intact.
    package static func decode(slot: ArraySlice<UInt8>) throws(DecodeError) -> DurabilityWatermark {
        var reader = ByteReader(slot)
        guard Array(try reader.raw(magic.count)) == magic else {
            throw .invalid("not a durability watermark file")
        }
        let sequence = try reader.u64()
        let bootEpoch = try reader.u64()
        let count = Int(try reader.u32())
        guard try reader.u32() == UInt32(entryCount) else {
            throw .invalid("unexpected number of watermark entries")
        }
        guard count <= Int(UInt16.max) + 1 else { throw .invalid("too many partitions (\(count))") }
        var entries: [WatermarkEntry] = []
        entries.reserveCapacity(min(count, reader.remaining / entryCount))
        for _ in 0..<count {
            let partition = PartitionID(try reader.u16())
            let hardState = LogHardState(
                replica: ReplicaID(try reader.u64()),
                term: Term(try reader.u64()),
                vote: ReplicaID(try reader.u64()),
                cuts: try reader.u64()
            )
            let lastIndex = LogIndex(try reader.u64())
            let chain = Digest(try reader.raw(Digest.count))
            entries.append(
                WatermarkEntry(
                    partition: partition,
                    hardState: hardState,
                    lastIndex: lastIndex,
                    chain: chain
                )
            )
        }
        let covered = slot.count - reader.remaining
        guard CRC32C.of(slot.prefix(covered)) == (try reader.u32()) else {
            throw .invalid("checksum mismatch")
        }
        return DurabilityWatermark(sequence: sequence, bootEpoch: bootEpoch, entries: entries)
    }

    /// Returns the newer of a file's readable slots, or nil if neither is readable.
    package static func newest(in file: [UInt8]) -> DurabilityWatermark? {
        let half = file.count / 2
        let slots = [file[..<half], file[half..<(half * 2)]]
        return slots.compactMap { try? decode(slot: $0) }.max { $0.sequence < $1.sequence }
    }
}
