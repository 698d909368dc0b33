package import Encryption
import Glibc

/// A blob file in its encrypted form.
package final class BlobFile: Sendable {
    let handle: BlobHandle
    package let count: Int

    package init(_ path: String) throws(BlobError) {
        let opened = open(path, O_RDONLY | O_NOFOLLOW | O_NONBLOCK | O_CLOEXEC)
        guard opened >= 0 else { throw .system("open", path) }
        let handle = BlobHandle(opened, path)
        var status = stat()
        guard fstat(handle.descriptor, &status) == 0 else { throw .system("fstat", handle.path) }
        self.handle = handle
        count = Int(status.st_size)
    }

    /// Reads `limit` bytes at `offset`, or fewer at the end of the file.
    package func read(_ limit: Int, at offset: Int) throws(BlobError) -> [UInt8] {
        let wanted = max(0, min(limit, count - offset))
        var failure: BlobError?
        let bytes = [UInt8](unsafeUninitializedCapacity: wanted) { buffer, filled in
            filled = 0
            while filled < wanted {
                let result = pread(
                    handle.descriptor,
                    buffer.baseAddress! + filled,
                    wanted - filled,
                    off_t(offset + filled)
                )
                if result < 0, errno == EINTR { continue }
                guard result > 0 else {
                    if result < 0 { failure = .system("read", handle.path) }
                    return
                }
                filled += result
            }
        }
        if let failure { throw failure }
        return bytes
    }
}

extension BlobFile {
    private static let chunkBytes = 1 << 20

    /// Returns the digest of the file, which equals its name if the file is intact.
    ///
    /// - Parameter body: Receives each chunk as it is read.
    package func digest(_ body: ([UInt8]) throws -> Void = { _ in }) throws -> Digest {
        var digest = DigestBuilder()
        var offset = 0
        while offset < count {
            let bytes = try read(Self.chunkBytes, at: offset)
            guard !bytes.isEmpty else { break }
            digest.update(bytes)
            try body(bytes)
            offset += bytes.count
        }
        return digest.finish()
    }
}

/// A random-access decryptor for a blob.
package final class BlobReader: Sendable {
    private let file: BlobFile
    private let key: SecretKey
    /// The plaintext size in bytes.
    package let size: Int

    /// Returns the length of the part of a file that contains `count` of its `size` plaintext bytes.
    package static func fileBytes(toRead count: Int, of size: Int) -> Int {
        let frames = (count + BlobFormat.frameBytes - 1) / BlobFormat.frameBytes
        return BlobFormat.fileSize(of: min(size, frames * BlobFormat.frameBytes))
    }

    /// Opens a blob. If its plaintext `size` is given, `file` may be only its beginning.
    package init(_ file: BlobFile, _ key: SecretKey, size: Int? = nil) throws(BlobError) {
        guard let size = size ?? BlobFormat.size(ofFile: file.count),
            try file.read(BlobFormat.magic.count, at: 0) == BlobFormat.magic
        else { throw BlobError(.corrupt, "the media file has an invalid header or length") }
        self.file = file
        self.key = key
        self.size = size
    }

    /// Returns the plaintext in `range`, which must be within the blob.
    package func read(_ range: Range<Int>) throws(BlobError) -> [UInt8] {
        precondition(
            0 <= range.lowerBound && range.upperBound <= size,
            "the range is outside the file"
        )
        guard !range.isEmpty else { return [] }
        let frameBytes = BlobFormat.frameBytes
        let first = range.lowerBound / frameBytes
        let last = (range.upperBound - 1) / frameBytes
        let final = max(0, size - 1) / frameBytes
        let sealed = try file.read(
            (last - first + 1) * BlobFormat.sealedFrameBytes,
            at: BlobFormat.magic.count + first * BlobFormat.sealedFrameBytes
        )
        var opened: [UInt8] = []
        opened.reserveCapacity((last - first + 1) * frameBytes)
        for frame in first...last {
            let start = (frame - first) * BlobFormat.sealedFrameBytes
            let end = min(start + BlobFormat.sealedFrameBytes, sealed.count)
            do throws(SealError) {
                guard start < end else { throw .malformed("a frame is missing") }
                opened += try Cipher.openGCM(
                    key: key,
                    nonce: BlobFormat.nonce(frame, isLast: frame == final),
                    aad: BlobFormat.magic,
                    sealed[start..<end]
                )
            } catch {
                throw BlobError(.corrupt, "frame \(frame) of the media file is corrupt: \(error)")
            }
        }
        let start = range.lowerBound - first * frameBytes
        guard opened.count >= start + range.count else {
            throw BlobError(.corrupt, "the media file is truncated")
        }
        if start == 0, opened.count == range.count { return opened }
        return Array(opened[start..<(start + range.count)])
    }
}
