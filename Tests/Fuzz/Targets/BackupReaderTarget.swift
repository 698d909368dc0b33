import Backups
import Encryption
import Glibc
import KeyFiles
import Primitives

/// Checks the readers of everything that a backup target contains.
///
/// The input is used as every file and as every directory listing of a target, and as a decrypted
/// frame. Signatures are not verified, because the thief of a node can sign anything.
enum BackupReaderTarget {
    private static let secret = SecretKey([UInt8](repeating: 1, count: SecretKey.count))
    /// The number of objects above which enumerating them would only slow the fuzzer down.
    private static let objectsMax: UInt64 = 1_000

    static func check(_ input: [UInt8]) throws {
        let target = BackupTarget(HostileStorage(input: input))
        try require(try target.size >= 0, "The size of a target is not negative")
        _ = try target.media()
        for time in try target.purgeMarkers().values { _ = time.adding(milliseconds: 1) }
        try? target.check(id: [1])
        let credentials = ArchiveCredentials(.servers([secret]), signer: nil)
        _ = try? target.read(BackupChain(.log).next(by: .init(term: 1, id: 1)), with: credentials)
        _ = try? target.newestManifest(signedBy: BackupTrust([BackupSigner(secret).publicKey]))
        if let manifest = try? target.newestManifest(signedBy: nil) {
            try check(manifest, in: target, with: credentials)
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
        _ = RecoveryFile(String(decoding: input, as: UTF8.self))
    }

    private static func check(
        _ manifest: BackupManifest,
        in target: BackupTarget,
        with credentials: ArchiveCredentials
    ) throws {
        let encoded = try manifest.signed(by: BackupSigner(secret))
        try requireEqual(
            try BackupManifest(encoded, signedBy: nil),
            manifest,
            "Manifest round trip"
        )
        guard manifest.chains.allSatisfy({ $0.count <= objectsMax }) else { return }
        _ = (manifest.damagedObjects, manifest.worthwhileBaseBytes, manifest.earliestClock)
        _ = try target.unlisted(by: manifest)
        var expired = manifest
        let now = manifest.state.clock.wallTime
        let time = expired.advanceExpiryTime(to: now, stepMax: 1)
        expired.expire(outside: BackupWindow(days: 1, day: 86_400_000), at: time)
        for time in [nil, now, WallTime.zero] {
            var reader = try? BackupReader(target, with: credentials, at: time)
            _ = try? reader?.verifyRemainingObjects()
            _ = try? reader?.next()
        }
    }
}

/// A store that answers every request with the same bytes. A listing has lines of `NAME SIZE`.
private struct HostileStorage: BackupStorage {
    let input: [UInt8]

    func read(_ name: String) -> [UInt8]? { input }

    func uncheckedFiles(in directory: String) -> [(name: String, bytes: Int)] {
        input.split(separator: UInt8(ascii: "\n")).map { line in
            let words = line.split(separator: UInt8(ascii: " ")).map {
                String(decoding: $0, as: UTF8.self)
            }
            return (words.first ?? "", words.last.flatMap { Int($0) } ?? 0)
        }
    }

    func open(_ name: String, bytesMax: Int) throws -> FileStream {
        guard let file = tmpfile() else { preconditionFailure("cannot create a temporary file") }
        defer { fclose(file) }
        _ = Glibc.write(fileno(file), input, input.count)
        return try FileStream("/proc/self/fd/\(fileno(file))")
    }

    func put<Result>(_ name: String, _ body: (consuming FileDraft) throws -> Result) -> Result {
        preconditionFailure("a reader writes nothing")
    }
    func write(_ bytes: [UInt8], as name: String) { preconditionFailure("a reader writes nothing") }
    func remove(_ name: String) { preconditionFailure("a reader removes nothing") }
    func prepare(_ directories: [String]) {}
    func removeLeftovers(in directories: [String]) {}
    func prefetch(_ name: String, bytesMax: Int) {}
    func forAnotherThread() -> any BackupStorage { self }
}
