internal import Encryption
internal import Glibc
package import KeyValue
package import MessageLog
import Platform

/// The file that stores the durability watermark. It has two preallocated slots that are written
/// alternately, so a torn write leaves one intact.
///
/// The storage thread owns it. A failed write is fatal, like a failed sync of the log.
package struct WatermarkFile: ~Copyable, Sendable {
    /// The watermark read on opening, or nil if the file is new, corrupt or forged.
    package let found: DurabilityWatermark?
    /// Whether the file did not exist and was created.
    package let isNew: Bool
    private let file: OpenFile
    private let authenticator: FileAuthenticator
    private let slotSize: Int
    private var sequence: UInt64

    /// Opens the file at `path`, or creates it with room for `partitions`.
    ///
    /// A file that is too small is replaced by a larger one with the same watermark.
    package init(path: String, partitions: Int, authenticator: FileAuthenticator) throws(StoreError)
    {
        let opened: Opened
        do throws(SystemFailure) {
            opened = try WatermarkFile.prepare(
                path,
                // The MAC is shorter than the entry of a partition.
                WatermarkCodec.slotCount(partitions: partitions + 1),
                authenticator
            )
            file = try OpenFile(path, O_RDWR | O_NOFOLLOW)
        } catch {
            throw WatermarkFile.storeError(error)
        }
        self.authenticator = authenticator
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
        _ requiredSlotSize: Int,
        _ authenticator: FileAuthenticator
    ) throws(SystemFailure) -> Opened {
        let contents = try Files.read(path, limit: 64 << 20)
        let found = contents.flatMap { newest(in: $0, authenticator) }
        if let contents, contents.count >= requiredSlotSize * 2 {
            return Opened(found: found, isNew: false, slotSize: contents.count / 2)
        }
        try make(path, slotSize: requiredSlotSize, holding: found, authenticator)
        return Opened(found: found, isNew: contents == nil, slotSize: requiredSlotSize)
    }

    /// Encodes a slot with its MAC.
    private static func encode(
        _ watermark: DurabilityWatermark,
        _ authenticator: FileAuthenticator
    ) -> [UInt8] {
        authenticator.tagged(WatermarkCodec.encode(watermark), as: "mark")
    }

    /// Returns the newer of the slots that are intact and, if that is required, authentic.
    private static func newest(
        in file: [UInt8],
        _ authenticator: FileAuthenticator
    ) -> DurabilityWatermark? {
        guard authenticator.isRequired else { return WatermarkCodec.newest(in: file) }
        let half = file.count / 2
        return [file[..<half], file[half...]].compactMap { slot -> DurabilityWatermark? in
            guard let found = try? WatermarkCodec.decode(slot: slot) else { return nil }
            let expected = encode(found, authenticator)
            return Cipher.constantTimeEquals(Array(slot.prefix(expected.count)), expected)
                ? found : nil
        }.max { $0.sequence < $1.sequence }
    }

    /// Writes the watermark to the older slot and syncs it. The file assigns the sequence number.
    package mutating func write(_ watermark: DurabilityWatermark) throws(StoreError) {
        var next = watermark
        sequence += 1
        next.sequence = sequence
        let bytes = Self.encode(next, authenticator)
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
        holding watermark: DurabilityWatermark?,
        _ authenticator: FileAuthenticator
    ) throws(SystemFailure) {
        let new = path + ".new"
        var bytes = [UInt8](repeating: 0, count: slotSize * 2)
        if let watermark {
            let slot = encode(watermark, authenticator)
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
