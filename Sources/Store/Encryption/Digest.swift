internal import CCipher
package import Primitives

/// A SHA-256 digest stored inline, without a heap allocation.
package struct Digest: Hashable, Sendable, CustomStringConvertible {
    package static let count = 32
    private let words: InlineWords

    private struct InlineWords: Hashable, Sendable {
        var a: UInt64 = 0
        var b: UInt64 = 0
        var c: UInt64 = 0
        var d: UInt64 = 0
    }

    private init(words: InlineWords) { self.words = words }

    /// The all-zero digest, which precedes the first record of a hash chain.
    package static let zero = Digest(words: InlineWords())

    /// Creates a digest from exactly 32 bytes, without hashing them.
    package init(_ bytes: ArraySlice<UInt8>) {
        precondition(
            bytes.count == Digest.count,
            "the digest has \(bytes.count) bytes instead of 32"
        )
        var words = InlineWords()
        bytes.withUnsafeBytes { source in
            withUnsafeMutableBytes(of: &words) { $0.copyMemory(from: source) }
        }
        self.words = words
    }

    package init(_ bytes: [UInt8]) { self.init(bytes[...]) }

    /// SHA-256 of `first` followed by `second`.
    package init(of first: ArraySlice<UInt8>, then second: ArraySlice<UInt8> = []) {
        var words = InlineWords()
        let done = first.withUnsafeBytes { first in
            second.withUnsafeBytes { second in
                withUnsafeMutableBytes(of: &words) {
                    warbler_sha256(
                        first.baseAddress,
                        first.count,
                        second.baseAddress,
                        second.count,
                        $0.baseAddress!.assumingMemoryBound(to: UInt8.self)
                    )
                }
            }
        }
        precondition(done == 1, "SHA-256 failed in libcrypto")
        self.words = words
    }

    package init(of bytes: [UInt8]) { self.init(of: bytes[...]) }

    /// SHA-256 of this value followed by `bytes`: one link of a hash chain.
    package func chained(with bytes: ArraySlice<UInt8>) -> Digest {
        var words = InlineWords()
        let done = withUnsafeBytes { own in
            bytes.withUnsafeBytes { bytes in
                Swift.withUnsafeMutableBytes(of: &words) {
                    warbler_sha256(
                        own.baseAddress,
                        own.count,
                        bytes.baseAddress,
                        bytes.count,
                        $0.baseAddress!.assumingMemoryBound(to: UInt8.self)
                    )
                }
            }
        }
        precondition(done == 1, "SHA-256 failed in libcrypto")
        return Digest(words: words)
    }

    package var bytes: [UInt8] { withUnsafeBytes { Array($0) } }

    package func withUnsafeBytes<Result>(_ body: (UnsafeRawBufferPointer) -> Result) -> Result {
        Swift.withUnsafeBytes(of: words) { body($0) }
    }

    /// Hexadecimal, 64 digits.
    package var description: String { hexadecimal(bytes) }
}

/// An incremental SHA-256 hasher for data that does not fit in memory.
package struct DigestBuilder: ~Copyable {
    private let state: OpaquePointer

    package init() {
        guard let state = warbler_sha256_begin() else {
            preconditionFailure("cannot allocate a SHA-256 context")
        }
        self.state = state
    }

    deinit { warbler_sha256_drop(state) }

    package mutating func update(_ bytes: ArraySlice<UInt8>) {
        let done = bytes.withUnsafeBytes {
            warbler_sha256_update(state, $0.baseAddress, $0.count)
        }
        precondition(done == 1, "SHA-256 failed in libcrypto")
    }

    package mutating func update(_ bytes: [UInt8]) { update(bytes[...]) }

    package consuming func finish() -> Digest {
        var out = [UInt8](repeating: 0, count: Digest.count)
        let done = warbler_sha256_finish(state, &out)
        discard self
        precondition(done == 1, "SHA-256 failed in libcrypto")
        return Digest(out)
    }
}

extension Digest {
    package func encode(into writer: inout ByteWriter) { writer.raw(bytes) }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        self.init(try reader.raw(Self.count))
    }
}
