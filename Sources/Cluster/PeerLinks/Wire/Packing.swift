import CLZ4
package import NIOCore
import Primitives

/// Frames that travel together are packed where that saves much. Sealed content does not shrink; what stands
/// around it does, and pulses do most.
extension Frame {
    /// Fewer are not worth it.
    static let packedBytesMin = 1 << 10
    /// Nobody unpacks more at once, whatever a frame says.
    package static let unpackedBytesMax = 1 << 20

    /// The same frames in one, or as they were where that saves less than an eighth.
    package static func packed(_ frames: ByteBuffer) -> ByteBuffer {
        let count = frames.readableBytes
        guard (packedBytesMin...unpackedBytesMax).contains(count) else { return frames }
        let room = count - count / 8
        var packed = ByteBufferAllocator().buffer(capacity: headBytes + 4 + room)
        writeHead(.packed, bodyBytes: 0, to: &packed)
        packed.writeInteger(UInt32(count))
        let written = packed.writeWithUnsafeMutableBytes(minimumWritableBytes: room) { space in
            frames.withUnsafeReadableBytes { source in
                Int(
                    LZ4_compress_default(
                        source.baseAddress?.assumingMemoryBound(to: CChar.self),
                        space.baseAddress?.assumingMemoryBound(to: CChar.self),
                        Int32(count),
                        Int32(room)
                    )
                )
            }
        }
        // Zero when it does not fit.
        guard written > 0 else { return frames }
        packed.setInteger(UInt32(packed.readableBytes - 4), at: packed.readerIndex)
        return packed
    }

    /// What was packed, from the body of such a frame.
    package static func unpacked(_ body: [UInt8]) throws(LinkFailure) -> ByteBuffer {
        var reader = ByteReader(body)
        guard let length = try? reader.u32(), length <= unpackedBytesMax else {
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
