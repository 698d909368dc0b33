import BackupFormat
import Blobs
import Encryption
import Foundation
import Testing

/// Tests that blobs are backed up unchanged and that corrupt blobs are not backed up or restored.
@Suite("Uploaded files in a backup")
struct BackupMediaTests {
    private let stored = BlobDirectory.fileSize(of: 3_000_000)

    @Test("Blobs are backed up unchanged, and a corrupt copy is not restored")
    func roundTrip() throws {
        let path = NSTemporaryDirectory() + "/media-\(UUID().uuidString)"
        defer { try? FileManager.default.removeItem(atPath: path) }
        try FileManager.default.createDirectory(atPath: path, withIntermediateDirectories: true)
        let node = try BlobDirectory(path + "/node")
        let target = BackupTarget(DirectoryStorage(path + "/target"))
        _ = try target.prepare(id: [1])
        var names: [Digest] = []
        for size in [0, 3_000_000] {
            var writer = try node.begin(under: SecretKey([UInt8](repeating: 7, count: 32)))
            try writer.append([UInt8](repeating: 1, count: size))
            let name = try writer.finish()
            try target.put(name, from: node)
            #expect(try target.media()[name] == BlobDirectory.fileSize(of: size))
            names.append(name)
        }
        let restored = try BlobDirectory(path + "/restored")
        for (name, bytes) in try target.media() {
            #expect(try target.copy(name, bytes: bytes, to: restored))
        }
        #expect(names.allSatisfy { restored.has($0) })
        try target.remove(names[0])
        try target.remove(names[0])
        #expect(try Array(target.media().keys) == [names[1]])
        #expect(try target.isIntact(names[1], bytes: stored))
        try Data([1]).write(to: URL(fileURLWithPath: "\(path)/target/media/\(names[1])"))
        #expect(try !target.isIntact(names[1], bytes: stored))
        let other = try BlobDirectory(path + "/other")
        #expect(try !target.copy(names[1], bytes: stored, to: other))
        // A target without a manifest may be in an outage.
        #expect(throws: ArchiveError.self) { try target.confirmingAbsence { false } }
        try target.storage.write([1], as: BackupTarget.manifestCopy)
        var results = [false, true, false, false]
        let afterOutage = try target.confirmingAbsence { results.removeFirst() }
        let afterLoss = try target.confirmingAbsence { results.removeFirst() }
        #expect(afterOutage && !afterLoss)
        #expect(!other.has(names[1]))
    }

    @Test("A missing small blob and a corrupt large blob are restored from their parity")
    func parity() throws {
        let path = NSTemporaryDirectory() + "/media-\(UUID().uuidString)"
        defer { try? FileManager.default.removeItem(atPath: path) }
        try FileManager.default.createDirectory(atPath: path, withIntermediateDirectories: true)
        let (node, restored) = try (BlobDirectory(path + "/node"), BlobDirectory(path + "/new"))
        let target = BackupTarget(DirectoryStorage(path + "/target"))
        _ = try target.prepare(id: [1])
        for size in [1_000, 300_000] {
            var writer = try node.begin(under: SecretKey([UInt8](repeating: 7, count: 32)))
            try writer.append([UInt8](repeating: 1, count: size))
            let blob = try writer.finish()
            try target.put(blob, from: node)
            let file = URL(fileURLWithPath: "\(path)/target/media/\(blob)")
            var bytes = try Data(contentsOf: file)
            bytes[size / 2] ^= 1
            try size > 1_000 ? bytes.write(to: file) : FileManager.default.removeItem(at: file)
            #expect(try !target.isIntact(blob, bytes: bytes.count))
            #expect(try target.copy(blob, bytes: bytes.count, to: restored))
            #expect(try restored.file(blob).digest() == blob)
            try target.remove(blob)
            #expect(try target.media().isEmpty)
        }
    }

    @Test("A corrupt blob is not backed up and does not overwrite a good copy")
    func corruptBlob() throws {
        let path = NSTemporaryDirectory() + "/media-\(UUID().uuidString)"
        defer { try? FileManager.default.removeItem(atPath: path) }
        try FileManager.default.createDirectory(atPath: path, withIntermediateDirectories: true)
        let node = try BlobDirectory(path + "/node")
        let target = BackupTarget(DirectoryStorage(path + "/target"))
        _ = try target.prepare(id: [1])
        var writer = try node.begin(under: SecretKey([UInt8](repeating: 7, count: 32)))
        try writer.append([UInt8](repeating: 1, count: 3_000_000))
        let name = try writer.finish()
        #expect(try node.file(name).digest() == name)
        try target.put(name, from: node)
        let digits = name.description
        let file = URL(
            fileURLWithPath: "\(path)/node/\(digits.prefix(2))/\(digits.dropFirst(2))"
        )
        var bytes = try Data(contentsOf: file)
        bytes[2_500_000] ^= 1
        try bytes.write(to: file)
        #expect(try node.file(name).digest() != name)
        let error = #expect(throws: BlobError.self) { try target.put(name, from: node) }
        #expect(error?.cause == .corrupt)
        #expect(try target.isIntact(name, bytes: stored))
        try target.remove(name)
        #expect(throws: BlobError.self) { try target.put(name, from: node) }
        #expect(try target.media().isEmpty)
    }
}
