import BackupFormat
import Encryption
import Glibc
import Platform
import Primitives

/// Checks the readers of everything that a backup target contains.
///
/// The input is used as every file and as every directory listing of a target, and as a decrypted
/// frame. Signatures are not verified, because the thief of a node can sign anything.
///
/// A fuzzer cannot produce valid ciphertext. An input that starts with `PART` is therefore a whole
/// backup in plaintext, which this target encrypts: a manifest, and then frames that each follow a
/// byte for the kind of their object. The manifest and the frames start with their length.
package enum BackupReaderTarget {
    private static let secret = SecretKey([UInt8](repeating: 1, count: SecretKey.count))
    /// The number of objects above which enumerating them would only slow the fuzzer down.
    private static let objectsMax: UInt64 = 64
    /// The number of items after which a reader stops. A gap can be filled without end.
    private static let itemsMax = 16
    /// A stored value would be reported as a leak, because the enum keeps its tag in the pointer.
    private static var credentials: ArchiveCredentials { .init(.servers([secret]), signer: nil) }
    private static let partsMagic = Array("PART".utf8)
    private static let recipient = Result { try RecoveryKey().recipient.bytes }

    static func check(_ input: [UInt8]) throws {
        let target = BackupTarget(try storage(for: input))
        try require(try target.size >= 0, "The size of a target is not negative")
        _ = try target.media()
        for time in try target.purgeMarkers().values { _ = time.adding(milliseconds: 1) }
        try? target.check(id: [1])
        _ = try? target.read(BackupChain(.log).next(by: .init(term: 1, id: 1)), with: credentials)
        _ = try? target.newestManifest(signedBy: BackupTrust([BackupSigner(secret).publicKey]))
        if let manifest = try? target.newestManifest(signedBy: nil) {
            try check(manifest, in: target)
        }
        if let item = try? SnapshotItem(input) {
            try requireEqual(
                try SnapshotItem(item.encoded).encoded,
                item.encoded,
                "Item round trip"
            )
            var order = ItemOrderValidator(partitions: 8)
            for _ in 1...2 { _ = order.take(item) }
        }
        if let summary = try? BackupObjectSummary(input) {
            try requireEqual(
                try BackupObjectSummary(summary.encoded),
                summary,
                "Summary round trip"
            )
        }
        _ = Parity.rebuild(with: input, bytesMax: 1 << 20) { Array(input.prefix($0)) }
        _ = try? RecoveryFile(RecoveryFile.text(decoding: input))
        _ = try? RemoteSettings(section: String(decoding: input, as: UTF8.self))
    }

    private static func check(_ manifest: BackupManifest, in target: BackupTarget) throws {
        let encoded = try manifest.signed(by: BackupSigner(secret))
        try requireEqual(
            try BackupManifest(encoded, signedBy: nil),
            manifest,
            "Manifest round trip"
        )
        guard manifest.chains.map(\.count).reduce(0, +) <= objectsMax else { return }
        _ = (manifest.damagedObjects, manifest.worthwhileBaseBytes, manifest.earliestClock)
        _ = try target.unlisted(by: manifest)
        _ = try target.erasedKeys(of: manifest, signedBy: nil)
        var expired = manifest
        let now = manifest.state.clock.wallTime
        let time = expired.advanceExpiryTime(to: now, stepMax: 1)
        expired.expire(outside: BackupWindow(days: 1, day: 86_400_000), at: time)
        _ = try? BackupReader(target, with: credentials).verifyRemainingObjects()
        for time in [nil, now, WallTime.zero] {
            _ = try? read(BackupReader(target, with: credentials, at: time))
        }
        _ = try? read(BackupReader(target, with: credentials, keysOf: WallTime.zero))
        _ = try? read(BackupReader(target, with: credentials, tolerating: .dataLoss))
    }

    /// Reads an input as a whole backup, and returns the number of uploaded files that it refers to.
    package static func fileCount(in input: [UInt8]) throws -> Int {
        try read(BackupReader(BackupTarget(storage(for: input)), with: credentials))
    }

    private static func read(_ opened: BackupReader) throws -> Int {
        var (reader, count) = (opened, 0)
        while count < itemsMax, try reader.next() != nil { count += 1 }
        _ = (reader.auditError, reader.loss.paragraphs)
        return try reader.verifyFiles(showsProgress: false).count
    }

    private static func storage(for input: [UInt8]) throws -> HostileStorage {
        var reader = ByteReader(input.dropFirst(partsMagic.count))
        guard input.starts(with: partsMagic), let manifest = try? reader.blob() else {
            return HostileStorage(input: input)
        }
        var storage = HostileStorage(input: Array(manifest))
        let kinds: [BackupTarget.Kind] = [.keys, .base, .merged, .log]
        var frames: [BackupTarget.Kind: [[UInt8]]] = [:]
        while let index = try? reader.u8(), let frame = try? reader.blob() {
            if Int(index) < kinds.count {
                frames[kinds[Int(index)], default: []].append(Array(frame))
            } else {
                storage.erasedKeys = Array(frame)
            }
        }
        storage.objects = try frames.mapValues(encrypt)
        return storage
    }

    private static func encrypt(_ frames: [[UInt8]]) throws -> [UInt8] {
        var file = try temporaryFile { descriptor in
            var archive = try ArchiveWriter(
                FileDraft(writingTo: descriptor, name: "object"),
                for: RecoveryRecipient(recipient.get()),
                and: secret,
                signedBy: BackupSigner(secret)
            )
            for frame in frames.dropLast() { try archive.write(frame) }
            try archive.finish(frames.last ?? [])
        }
        let count = file.count
        return try file.read(count)
    }
}

/// Returns a file in memory with the contents that `fill` writes to its descriptor.
private func temporaryFile(_ fill: (Int32) throws -> Void) throws -> FileStream {
    var path = Array("/dev/shm/warbler-fuzz-XXXXXX".utf8CString)
    let descriptor = mkstemp(&path)
    precondition(descriptor >= 0, "cannot create a temporary file")
    defer { close(descriptor) }
    unlink(path)
    try fill(descriptor)
    return try FileStream("/proc/self/fd/\(descriptor)")
}

/// A store that answers with `input` by default. A listing has lines of `NAME SIZE`.
private struct HostileStorage: BackupStorage {
    let isRemote = false
    let input: [UInt8]
    var objects: [BackupTarget.Kind: [UInt8]] = [:]
    var erasedKeys: [UInt8]?

    func read(_ name: String) -> [UInt8]? {
        name == BackupTarget.erasedKeysName ? erasedKeys : input
    }

    func uncheckedFiles(in directory: String) -> [(name: String, bytes: Int)] {
        input.split(separator: UInt8(ascii: "\n")).map { line in
            let words = line.split(separator: UInt8(ascii: " ")).map {
                String(decoding: $0, as: UTF8.self)
            }
            return (words.first ?? "", words.last.flatMap { Int($0) } ?? 0)
        }
    }

    func open(_ name: String, bytesMax: Int) throws -> FileStream {
        let bytes = objects.first { name.hasPrefix($0.key.rawValue) }?.value ?? input
        return try temporaryFile { _ = Glibc.write($0, bytes, bytes.count) }
    }

    func put<Result>(_ name: String, _ body: (consuming FileDraft) throws -> Result) -> Result {
        preconditionFailure("a reader writes nothing")
    }
    func remove(_ name: String) { preconditionFailure("a reader removes nothing") }
    func prepare(_ directories: [String]) {}
    func removeLeftovers(in directories: [String]) {}
}
