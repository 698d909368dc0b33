import Encryption
import Foundation
import Primitives
import Testing

import Blobs

/// Tests of encrypted, content-addressed blob files.
@Suite("Blobs")
struct BlobTests {
    private let key = SecretKey((0..<32).map { UInt8($0) })

    private static func content(_ count: Int) -> [UInt8] {
        (0..<count).map { UInt8(truncatingIfNeeded: $0 &* 7 &+ $0 >> 9) }
    }

    /// Runs `body` with a temporary blob directory and deletes the directory afterwards.
    private func withDirectory(_ body: (BlobDirectory) throws -> Void) throws {
        let path = NSTemporaryDirectory() + "/blobs-\(UUID().uuidString)"
        defer { try? FileManager.default.removeItem(atPath: path) }
        try body(try BlobDirectory(path))
    }

    private func write(
        _ content: [UInt8],
        in directory: BlobDirectory,
        chunkSize: Int = 10_007
    ) throws -> Digest {
        var writer = try directory.begin(under: key)
        var rest = content[...]
        while !rest.isEmpty {
            try writer.append(Array(rest.prefix(chunkSize)))
            rest = rest.dropFirst(chunkSize)
        }
        #expect(writer.size == content.count)
        return try writer.finish()
    }

    @Test("A blob matches the golden bytes from an independent implementation of the format")
    func golden() throws {
        try withDirectory { directory in
            let small = try write(Array("abc".utf8), in: directory)
            #expect(
                small.description
                    == "c650eea7dd8c89abb58002d030ccae9caa7d552a7c53cd87f37418128e7c1331"
            )
            let file = try directory.file(small)
            #expect(
                hexadecimal(try file.read(99, at: 0))
                    == "57424c424c4f42312554ae185a7723028b8b38f9edc69081cd97e0"
            )
            #expect(
                try write([], in: directory).description
                    == "732269d4e20ec0e52b5eac5051b3c112cec78f3a83cc9d4cd2c812d9c595fc86"
            )
            #expect(
                try write(Self.content(150_000), in: directory).description
                    == "b5c1c31a2f3e2d6de33a8a5d01343c89a55c1841ddce76a82178ee8dd5905ac6"
            )
        }
    }

    @Test(
        "Any byte range of a blob is read back as it was written",
        arguments: [0, 1, 65_535, 65_536, 65_537, 131_072, 300_000]
    )
    func ranges(count: Int) throws {
        try withDirectory { directory in
            let content = Self.content(count)
            let name = try write(content, in: directory, chunkSize: 70_000)
            let reader = try directory.open(name, with: key)
            #expect(reader.size == count)
            #expect(try reader.read(0..<count) == content)
            var generator = SystemRandomNumberGenerator()
            for _ in 0..<50 {
                let ends = [0, 1].map { _ in Int.random(in: 0...count, using: &generator) }.sorted()
                let range = ends[0]..<ends[1]
                #expect(try Data(reader.read(range)) == Data(content[range]))
            }
        }
    }

    @Test("A modified or truncated blob cannot be read")
    func corruption() throws {
        try withDirectory { directory in
            let content = Self.content(200_000)
            let name = try write(content, in: directory)
            let digits = name.description
            let path = "\(directory.path)/\(digits.prefix(2))/\(digits.dropFirst(2))"
            let whole = try Data(contentsOf: URL(fileURLWithPath: path))
            func opens(_ data: Data) throws -> Bool {
                try data.write(to: URL(fileURLWithPath: path))
                do throws(BlobError) {
                    let reader = try directory.open(name, with: key)
                    _ = try reader.read(0..<reader.size)
                    return true
                } catch {
                    #expect(error.cause == .corrupt)
                    return false
                }
            }
            #expect(try opens(whole))
            for offset in [0, 9, 70_000, whole.count - 1] {
                var changed = whole
                changed[offset] ^= 1
                #expect(try !opens(changed), "a bit of byte \(offset)")
            }
            // The lengths include truncation exactly at a frame boundary.
            for count in [0, 7, 8, 8 + 65_552, 8 + 2 * 65_552, whole.count - 1] {
                #expect(try !opens(whole.prefix(count)), "\(count) bytes")
            }
        }
    }

    @Test("A copy is stored only if it matches its digest, and an abandoned copy leaves no file")
    func copies() throws {
        try withDirectory { directory in
            let name = try write(Self.content(100_000), in: directory)
            let file = try directory.file(name)
            let ciphertext = try file.read(file.count, at: 0)
            directory.remove(name)
            #expect(!directory.has(name))
            do {
                var half = try directory.copy(name)
                try half.append(Array(ciphertext.prefix(50_000)))
                #expect(throws: BlobError.self) { try half.finish() }
            }
            #expect(!directory.has(name))
            var copy = try directory.copy(name)
            try copy.append(Array(ciphertext.prefix(50_000)))
            try copy.append(Array(ciphertext.dropFirst(50_000)))
            try copy.finish()
            #expect(try directory.open(name, with: key).size == 100_000)
            #expect(directory.names(beginningWith: name.bytes[0]) == [name])
            #expect(directory.names(beginningWith: name.bytes[0], olderThan: 60_000) == [])
            let drafts = try FileManager.default.contentsOfDirectory(
                atPath: directory.path + "/incoming"
            )
            #expect(drafts == [])
        }
    }
}
