import Encryption
import Primitives

/// `Specs/Reference/Formats/Blob.md`: a beginning, then frames that one key seals, which seals nothing else.
enum BlobFormat {
    static let beginning = Array("WBLBLOB1".utf8)
    static let frameBytes = 64 * 1024
    static let sealedFrameBytes = frameBytes + Cipher.tagCount

    /// The number of the frame, and whether it is the last: a file that was cut off does not open.
    static func nonce(_ frame: Int, isLast: Bool) -> [UInt8] {
        var writer = ByteWriter(reserving: Cipher.nonceCount)
        writer.u32(isLast ? 1 : 0)
        writer.u64(UInt64(frame))
        return writer.bytes
    }

    /// How many bytes went into a file of so many; nil where none has that size.
    static func size(ofFile count: Int) -> Int? {
        let sealed = count - beginning.count
        guard sealed >= Cipher.tagCount else { return nil }
        let frames = (sealed + sealedFrameBytes - 1) / sealedFrameBytes
        let last = sealed - (frames - 1) * sealedFrameBytes
        guard last >= Cipher.tagCount else { return nil }
        return sealed - frames * Cipher.tagCount
    }

    /// How many bytes a file has that so many went into.
    static func fileSize(of size: Int) -> Int {
        let frames = max(1, (size + frameBytes - 1) / frameBytes)
        return beginning.count + size + frames * Cipher.tagCount
    }
}

/// Why a blob cannot be written or read.
package struct BlobError: Error, Sendable, CustomStringConvertible {
    package enum Cause: Sendable, Equatable {
        /// It is not on this node.
        case missing
        /// It is not what was written.
        case damaged
        case noSpace
        case system
    }

    package let cause: Cause
    package let description: String

    /// The disk is needed for other things.
    package static let full = BlobError(.noSpace, "the disk is nearly full")
    /// No other node can be asked for it.
    package static let nobody = BlobError(.missing, "no other node has the file")

    package init(_ cause: Cause, _ description: String) {
        self.cause = cause
        self.description = description
    }
}
