import CLZ4
package import NIOCore
import Primitives

/// LZ4 compression of batches of frames. Encrypted content is incompressible, but its metadata
/// compresses well, and coalesced heartbeats best of all.
extension Frame {
    /// The smallest batch that is worth compressing.
    static let compressibleBytesMin = 1 << 10
    /// The maximum decompressed size, regardless of the size that a frame declares.
    package static let decompressedBytesMax = 1 << 20

    /// Returns one compressed frame, or the original frames if compression saves less than an
    /// eighth.
    package static func compressed(_ frames: ByteBuffer) -> ByteBuffer {
        let count = frames.readableBytes
        guard (compressibleBytesMin...decompressedBytesMax).contains(count) else { return frames }
        let capacity = count - count / 8
        var compressed = ByteBufferAllocator().buffer(capacity: headBytes + 4 + capacity)
        writeHead(.compressed, bodyBytes: 0, to: &compressed)
        compressed.writeInteger(UInt32(count))
        let written = compressed.writeWithUnsafeMutableBytes(minimumWritableBytes: capacity) {
            space in
            frames.withUnsafeReadableBytes { source in
                Int(
                    LZ4_compress_default(
                        source.baseAddress?.assumingMemoryBound(to: CChar.self),
                        space.baseAddress?.assumingMemoryBound(to: CChar.self),
                        Int32(count),
                        Int32(capacity)
                    )
                )
            }
        }
        // LZ4 returns zero if the output does not fit.
        guard written > 0 else { return frames }
        compressed.setInteger(UInt32(compressed.readableBytes - 4), at: compressed.readerIndex)
        return compressed
    }

    /// Returns the frames in the body of a compressed frame.
    package static func decompressed(_ body: [UInt8]) throws(LinkFailure) -> ByteBuffer {
        var reader = ByteReader(body)
        guard let length = try? reader.u32(), length <= decompressedBytesMax else {
            throw .malformed("a compressed batch is empty or too large")
        }
        let (count, block) = (Int(length), Array(reader.rest()))
        var frames = ByteBufferAllocator().buffer(capacity: count)
        let written = frames.writeWithUnsafeMutableBytes(minimumWritableBytes: count) { space in
            block.withUnsafeBytes { source in
                let result = LZ4_decompress_safe(
                    source.baseAddress?.assumingMemoryBound(to: CChar.self),
                    space.baseAddress?.assumingMemoryBound(to: CChar.self),
                    Int32(block.count),
                    Int32(count)
                )
                return max(0, Int(result))
            }
        }
        guard written == count else { throw .malformed("cannot decompress a batch") }
        return frames
    }
}
