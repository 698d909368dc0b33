import Encryption
import Primitives

/// The blob file format: a magic header followed by frames encrypted with a key that is used for
/// nothing else.
///
/// See `Specs/Formats/Blob.md`.
enum BlobFormat {
    static let magic = Array("WBLBLOB1".utf8)
    static let frameBytes = 64 * 1024
    static let sealedFrameBytes = frameBytes + Cipher.tagCount

    /// Returns a nonce that encodes the frame number and whether the frame is the last, so that a
    /// truncated file fails to decrypt.
    static func nonce(_ frame: Int, isLast: Bool) -> [UInt8] {
        var writer = ByteWriter(reserving: Cipher.nonceCount)
        writer.u32(isLast ? 1 : 0)
        writer.u64(UInt64(frame))
        return writer.bytes
    }

    /// Returns the plaintext size for a file of `count` bytes, or nil if no valid file has that
    /// size.
    static func size(ofFile count: Int) -> Int? {
        let sealed = count - magic.count
        guard sealed >= Cipher.tagCount else { return nil }
        let frames = (sealed + sealedFrameBytes - 1) / sealedFrameBytes
        let last = sealed - (frames - 1) * sealedFrameBytes
        guard last >= Cipher.tagCount else { return nil }
        return sealed - frames * Cipher.tagCount
    }

    /// Returns the file size for `size` bytes of plaintext.
    static func fileSize(of size: Int) -> Int {
        let frames = max(1, (size + frameBytes - 1) / frameBytes)
        return magic.count + size + frames * Cipher.tagCount
    }
}

/// An error from reading or writing a blob.
package struct BlobError: Error, Sendable, CustomStringConvertible {
    /// The category of a blob error.
    package enum Cause: Sendable, Equatable {
        /// The blob is not on this node.
        case missing
        /// The blob differs from what was written.
        case corrupt
        case noSpace
        /// The media store cannot be reached.
        case unavailable
        case system
    }

    package let cause: Cause
    package let description: String

    /// The remaining disk space is reserved for other data.
    package static let full = BlobError(.noSpace, "the disk is nearly full")
    /// No other node can supply the blob.
    package static let noSource = BlobError(.missing, "no other node has the file")

    package init(_ cause: Cause, _ description: String) {
        self.cause = cause
        self.description = description
    }
}
