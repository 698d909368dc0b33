internal import Glibc
package import KeyValue
package import MessageLog

/// The file that stores the durability watermark. It has two preallocated slots that are written
/// alternately, so a torn write leaves one intact.
///
/// The storage thread owns it. A failed write is fatal, like a failed sync of the log.
package struct WatermarkFile: ~Copyable, Sendable {
    /// The watermark read on opening, or nil if the file is new or corrupt.
    package let found: DurabilityWatermark?
    /// Whether the file did not exist and was created.
    package let isNew: Bool
    private let file: OpenFile
    private let slotSize: Int
    private var sequence: UInt64

    /// Opens the file at `path`, or creates it with room for `partitions`.
    ///
    /// A file that is too small is replaced by a larger one with the same watermark.
    package init(path: String, partitions: Int) throws(StoreError) {
        let opened: Opened
        do throws(SystemFailure) {
            opened = try WatermarkFile.prepare(
                path,
                WatermarkCodec.slotCount(partitions: partitions)
            )
            file = try OpenFile(path, O_RDWR)
        } catch {
            throw WatermarkFile.storeError(error)
        }
        found = opened.found
        isNew = opened.isNew
        slotSize = opened.slotSize
        sequence = opened.found?.sequence ?? 0
    }

    private struct Opened {
        var found: DurabilityWatermark?
        var isNew: Bool
        var slotSize: Int
    }

    private static func prepare(
        _ path: String,
        _ requiredSlotSize: Int
    ) throws(SystemFailure) -> Opened {
        let contents = try Files.read(path, limit: 64 << 20)
        let found = contents.flatMap { WatermarkCodec.newest(in: $0) }
        if let contents, contents.count >= requiredSlotSize * 2 {
            return Opened(found: found, isNew: false, slotSize: contents.count / 2)
        }
        try make(path, slotSize: requiredSlotSize, holding: found)
        return Opened(found: found, isNew: contents == nil, slotSize: requiredSlotSize)
    }

    /// Writes the watermark to the older slot and syncs it. The file assigns the sequence number.
    package mutating func write(_ watermark: DurabilityWatermark) throws(StoreError) {
        var next = watermark
        sequence += 1
        next.sequence = sequence
        let bytes = WatermarkCodec.encode(next)
        guard bytes.count <= slotSize else {
            throw StoreError(
                .invalid,
                "the durability watermark (\(bytes.count) bytes) is larger than its slot"
            )
        }
        do throws(SystemFailure) {
            try file.write(bytes, at: Int(sequence & 1) * slotSize)
            try file.syncData()
        } catch {
            throw WatermarkFile.storeError(error)
        }
    }

    private static func make(
        _ path: String,
        slotSize: Int,
        holding watermark: DurabilityWatermark?
    ) throws(SystemFailure) {
        let new = path + ".new"
        var bytes = [UInt8](repeating: 0, count: slotSize * 2)
        if let watermark {
            let slot = WatermarkCodec.encode(watermark)
            let start = Int(watermark.sequence & 1) * slotSize
            bytes.replaceSubrange(start..<start + slot.count, with: slot)
        }
        // The zeros are physically written, so later overwrites change no metadata and `fdatasync`
        // stays cheap.
        try Files.create(new, bytes, replacing: true)
        try Files.rename(new, to: path)
        try Files.syncDirectory(Files.parent(of: path))
    }

    private static func storeError(_ failure: SystemFailure) -> StoreError {
        let full = failure.code == ENOSPC || failure.code == EDQUOT
        return StoreError(
            full ? .noSpace : .ioError,
            "cannot access the durability watermark file: \(failure)"
        )
    }
}
