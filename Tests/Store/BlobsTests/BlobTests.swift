import Encryption
import Foundation
import Primitives
import Testing

import Blobs

@Suite("Blobs")
struct BlobTests {
    private let key = SecretKey((0..<32).map { UInt8($0) })

    private static func content(_ count: Int) -> [UInt8] {
        (0..<count).map { UInt8(truncatingIfNeeded: $0 &* 7 &+ $0 >> 9) }
    }

    /// Runs `body` with a folder that is gone after it.
    private func with(_ body: (BlobFolder) throws -> Void) throws {
        let path = NSTemporaryDirectory() + "/blobs-\(UUID().uuidString)"
        defer { try? FileManager.default.removeItem(atPath: path) }
        try body(try BlobFolder(path))
    }

    private func write(
        _ content: [UInt8],
        in folder: BlobFolder,
        pieces: Int = 10_007
    ) throws -> Digest {
        var writer = try folder.begin(under: key)
        var rest = content[...]
        while !rest.isEmpty {
            try writer.append(Array(rest.prefix(pieces)))
            rest = rest.dropFirst(pieces)
        }
        #expect(writer.size == content.count)
        return try writer.finish()
    }

    @Test("A file is what another implementation of its format makes of the same")
    func golden() throws {
        try with { folder in
            let small = try write(Array("abc".utf8), in: folder)
            #expect(
                small.description
                    == "c650eea7dd8c89abb58002d030ccae9caa7d552a7c53cd87f37418128e7c1331"
            )
            let file = try folder.file(small)
            #expect(
                hexadecimal(try file.read(99, at: 0))
                    == "57424c424c4f42312554ae185a7723028b8b38f9edc69081cd97e0"
            )
            #expect(
                try write([], in: folder).description
                    == "732269d4e20ec0e52b5eac5051b3c112cec78f3a83cc9d4cd2c812d9c595fc86"
            )
            #expect(
                try write(Self.content(150_000), in: folder).description
                    == "b5c1c31a2f3e2d6de33a8a5d01343c89a55c1841ddce76a82178ee8dd5905ac6"
            )
        }
    }

    @Test(
        "Any part of a file is read as it was written",
        arguments: [0, 1, 65_535, 65_536, 65_537, 131_072, 300_000]
    )
    func ranges(count: Int) throws {
        try with { folder in
            let content = Self.content(count)
            let name = try write(content, in: folder, pieces: 70_000)
            let reader = try folder.open(name, with: key)
            #expect(reader.size == count)
            #expect(try reader.read(0..<count) == content)
            var generator = SystemRandomNumberGenerator()
            for _ in 0..<50 {
                let ends = [0, 1].map { _ in Int.random(in: 0...count, using: &generator) }.sorted()
                #expect(try reader.read(ends[0]..<ends[1]) == Array(content[ends[0]..<ends[1]]))
            }
        }
    }

    @Test("What was changed or cut off does not open")
    func damage() throws {
        try with { folder in
            let content = Self.content(200_000)
            let name = try write(content, in: folder)
            let digits = name.description
            let path = "\(folder.path)/\(digits.prefix(2))/\(digits.dropFirst(2))"
            let whole = try Data(contentsOf: URL(fileURLWithPath: path))
            func opens(_ data: Data) throws -> Bool {
                try data.write(to: URL(fileURLWithPath: path))
                do throws(BlobError) {
                    let reader = try folder.open(name, with: key)
                    _ = try reader.read(0..<reader.size)
                    return true
                } catch {
                    #expect(error.cause == .damaged)
                    return false
                }
            }
            #expect(try opens(whole))
            for place in [0, 9, 70_000, whole.count - 1] {
                var changed = whole
                changed[place] ^= 1
                #expect(try !opens(changed), "a bit of byte \(place)")
            }
            // At the end of a frame, too.
            for count in [0, 7, 8, 8 + 65_552, 8 + 2 * 65_552, whole.count - 1] {
                #expect(try !opens(whole.prefix(count)), "\(count) bytes")
            }
        }
    }

    @Test("A copy counts only if it is what its name says, and what is given up leaves nothing")
    func copies() throws {
        try with { folder in
            let name = try write(Self.content(100_000), in: folder)
            let file = try folder.file(name)
            let sealed = try file.read(file.count, at: 0)
            folder.remove(name)
            #expect(!folder.has(name))
            do {
                var half = try folder.copy(name)
                try half.append(Array(sealed.prefix(50_000)))
                #expect(throws: BlobError.self) { try half.finish() }
            }
            #expect(!folder.has(name))
            var copy = try folder.copy(name)
            try copy.append(Array(sealed.prefix(50_000)))
            try copy.append(Array(sealed.dropFirst(50_000)))
            try copy.finish()
            #expect(try folder.open(name, with: key).size == 100_000)
            #expect(folder.names(beginningWith: name.bytes[0]) == [name])
            #expect(folder.names(beginningWith: name.bytes[0], olderThan: 60_000) == [])
            let drafts = try FileManager.default.contentsOfDirectory(
                atPath: folder.path + "/incoming"
            )
            #expect(drafts == [])
        }
    }
}
