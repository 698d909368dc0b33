import Homeserver
import NIOCore
import Partitions
import PeerCatalogue
import PeerLinks

/// Checks the decoders of everything that one node sends to another.
///
/// The input is used as a stream of frames, and as the body of every kind of frame.
enum PeerTarget {
    static func check(_ input: [UInt8]) throws {
        try checkMessage(input)
        try checkHandshake(input)
        try checkCompression(input)
        if let command = try? Command(input[...]) {
            try requireEqual(try Command(command.encoded[...]), command, "Command round trip")
        }

        let whole = frames(in: [input[...]])
        for size in input.pieceSizes {
            try requireEqual(frames(in: input.pieces(of: size)), whole, "Pieces of \(size) bytes")
        }
        try require(input.starts(with: whole.joined()), "Frames encode to the bytes received")
    }

    private static func checkMessage(_ body: [UInt8]) throws {
        guard let message = try? PeerMessage(body[...], services: PeerCatalogue.services) else {
            return
        }
        let decoded = try PeerMessage(message.encoded[...], services: PeerCatalogue.services)
        try requireEqual(decoded, message, "Message round trip")
    }

    /// A node decodes these frames before it has authenticated the sender.
    private static func checkHandshake(_ body: [UInt8]) throws {
        let version = LinkProtocol.version
        if let hello = try? Hello(Frame(kind: .hello, body: body), by: version) {
            try requireEqual(try Hello(hello.frame, by: version), hello, "Hello round trip")
        }
        if let request = try? JoinRequest(Frame(kind: .join, body: body), by: version) {
            let decoded = try JoinRequest(request.frame(by: version), by: version)
            try requireEqual(decoded, request, "Join request round trip")
        }
        if let reply = try? JoinReply(Frame(kind: .joined, body: body)) {
            try requireEqual(try JoinReply(reply.frame), reply, "Join reply round trip")
        }
        _ = try? JoinReply(Frame(kind: .refusal, body: body))
    }

    private static func checkCompression(_ body: [UInt8]) throws {
        if let decompressed = try? Frame.decompressed(body) {
            try require(
                decompressed.readableBytes <= Frame.decompressedBytesMax,
                "Decompression limit"
            )
        }
        // Only data of 1 KiB or more is compressed.
        let original = ByteBuffer(bytes: body + [UInt8](repeating: 0, count: 1_024))
        let compressed = Frame.compressed(original)
        guard compressed != original else { return }
        var reader = FrameReader(bodyBytesMax: Frame.decompressedBytesMax)
        reader.add(compressed)
        let restored = try reader.next().map { try Frame.decompressed($0.body) }
        try requireEqual(restored, original, "LZ4 round trip")
    }

    /// Returns the frames before the first error, each encoded again.
    private static func frames(in pieces: [ArraySlice<UInt8>]) -> [[UInt8]] {
        var reader = FrameReader(bodyBytesMax: 512)
        var frames: [[UInt8]] = []
        do {
            for piece in pieces {
                reader.add(ByteBuffer(bytes: piece))
                while let frame = try reader.next() {
                    var buffer = ByteBuffer()
                    frame.write(to: &buffer)
                    frames.append(Array(buffer.readableBytesView))
                }
            }
        } catch {
            // The node closes the connection here.
        }
        return frames
    }
}
