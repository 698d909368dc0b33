import NIOCore
import PeerLinks
import Primitives
import Testing

/// Tests of the framing and compression of messages on peer links.
@Suite("Peer link frames")
struct FrameTests {
    private func frames(_ bodies: [[UInt8]]) -> ByteBuffer {
        var buffer = ByteBuffer()
        for body in bodies { Frame(kind: .message, body: body).write(to: &buffer) }
        return buffer
    }

    private func bodies(_ buffer: ByteBuffer) throws -> [[UInt8]] {
        var reader = FrameReader(bodyBytesMax: 1 << 20)
        reader.add(buffer)
        var bodies: [[UInt8]] = []
        while let frame = try reader.next() { bodies.append(frame.body) }
        #expect(reader.isEmpty)
        return bodies
    }

    @Test("Frames are reassembled from chunks of any size")
    func chunkedInput() throws {
        let sent = (0..<20).map { [UInt8](repeating: UInt8($0), count: $0 * 7) }
        let bytes = frames(sent)
        for size in [1, 3, 64, 500] {
            var reader = FrameReader(bodyBytesMax: 200)
            var (rest, read) = (bytes, [[UInt8]]())
            while let chunk = rest.readSlice(length: min(size, rest.readableBytes)),
                chunk.readableBytes > 0
            {
                reader.add(chunk)
                while let frame = try reader.next() { read.append(frame.body) }
            }
            #expect(read == sent)
        }
    }

    @Test("A frame with an invalid length is rejected before its body arrives")
    func tooLong() {
        for length: UInt32 in [0, 514, .max] {
            var reader = FrameReader(bodyBytesMax: 512)
            reader.add(ByteBuffer(integer: length))
            #expect(throws: LinkFailure.self) { try reader.next() }
        }
    }

    @Test("Repetitive frames are compressed and decompress to the same content")
    func compressed() throws {
        let sent = (0..<50).map { number in (0..<100).map { UInt8($0 / 9 + number % 3) } }
        let compressed = Frame.compressed(frames(sent))
        #expect(compressed.readableBytes < 2_000)
        let body = try #require(try bodies(compressed).first)
        #expect(try bodies(Frame.decompressed(body)) == sent)
    }

    @Test("Small or incompressible frames are left uncompressed")
    func incompressible() {
        var generator = SeededGenerator(seed: 1)
        let random = (0..<5_000).map { _ in UInt8(truncatingIfNeeded: generator.next()) }
        for sent in [frames([random]), frames([[UInt8](repeating: 0, count: 900)])] {
            #expect(Frame.compressed(sent) == sent)
        }
    }

    @Test("A compressed frame that is corrupt or expands beyond the limit is rejected")
    func corruptCompressedFrames() throws {
        let body = try #require(
            try bodies(Frame.compressed(frames([[UInt8](repeating: 7, count: 9_000)]))).first
        )
        #expect(throws: LinkFailure.self) { try Frame.decompressed([0xFF] + body.dropFirst()) }
        #expect(throws: LinkFailure.self) { try Frame.decompressed(Array(body.dropLast())) }
        #expect(throws: LinkFailure.self) { try Frame.decompressed([]) }
        var generator = SeededGenerator(seed: 2)
        for _ in 0..<2_000 {
            var corrupt = body
            corrupt[Int(generator.next() % UInt64(body.count))] = UInt8(
                truncatingIfNeeded: generator.next()
            )
            // Corrupt input may decompress or be rejected, but it never exceeds the size limit.
            if let opened = try? Frame.decompressed(corrupt) {
                #expect(opened.readableBytes <= Frame.decompressedBytesMax)
            }
        }
    }
}
