import BackupFormat
import Encryption
import Foundation
import Platform
import Primitives
import TestLiterals
import Testing

/// Tests how a restore chooses among the targets of a recovery file.
@Suite("The survey of backup targets")
final class TargetSurveyTests {
    private let path = NSTemporaryDirectory() + "/survey-\(UUID().uuidString)"
    private let keys: BackupKeys

    init() throws {
        keys = try .example(1)
        try FileManager.default.createDirectory(atPath: path, withIntermediateDirectories: true)
    }

    deinit { try? FileManager.default.removeItem(atPath: path) }

    private func original(until end: WallTime) throws -> BackupManifest {
        var manifest = try BackupManifest.example()
        manifest.addBase(at: 1_000)
        manifest.state.clock = HybridTimestamp(end)
        manifest.ends = [.control: LogIndex(end.milliseconds)]
        return manifest
    }

    /// Returns the backup of a server that was restored to 20 s at 60 s.
    ///
    /// - Parameter earlier: The backup in the target that the server has taken over, if any.
    private func restored(over earlier: BackupManifest? = nil) throws -> BackupManifest {
        var manifest = try earlier ?? BackupManifest.example()
        var common = BackupManifest.CommonHistory()
        common.pointInTime = 20_000
        let lineage = [BackupManifest.RestorePoint(history: 8, pointInTime: 20_000, ends: [:])]
        manifest.branch(at: common, restoredAt: 60_000, lineage: lineage)
        manifest.state.timelineNumber = 2
        manifest.addBase(at: 61_000)
        return manifest
    }

    /// Surveys targets with these manifests. The target `gone` cannot be opened.
    private func survey(
        _ manifests: KeyValuePairs<String, BackupManifest?>,
        erased: [String: Range<UInt64>] = [:]
    ) throws -> TargetSurvey {
        let directory = "\(path)/\(UUID().uuidString)-"
        for (name, manifest) in manifests {
            let target = BackupTarget(DirectoryStorage(directory + name))
            _ = try target.prepare(id: [1])
            if let manifest { try target.write(manifest, signedBy: keys.signer) }
            let ids = RangeSet(erased[name] ?? 1..<2)
            try target.writeErasedKeys(ids, keySet: 1, signedBy: keys.signer)
        }
        let recovery = RecoveryFile(try RecoveryKey(), signer: keys.anchor)
        return try TargetSurvey(manifests.map(\.key), of: recovery) { name in
            guard name != "gone" else { throw ArchiveError.unreachable("no response") }
            return BackupTarget(DirectoryStorage(directory + name))
        }
    }

    @Test("A target that lags or lacks an erasure is outdated")
    func outdated() throws {
        let found = try survey(
            [
                "lagging": original(until: 39_000), "close": original(until: 41_000),
                "unerased": original(until: 49_000), "newest": original(until: 50_000),
            ],
            erased: ["newest": 1..<3, "close": 1..<3, "lagging": 1..<3]
        )
        #expect(found.current == ["newest", "close"])
        #expect(found.outdated == ["unerased", "lagging"])
        #expect(found.conflict == nil && found.warnings == [])
    }

    @Test("An empty target and an unreadable target are named, and do not stop the restore")
    func unusable() throws {
        let found = try survey(["gone": nil, "empty": nil, "good": original(until: 50_000)])
        #expect(found.current == ["good"] && found.conflict == nil)
        #expect(found.failures.map(\.name) == ["gone"])
        try #require(found.warnings.count == 2)
        #expect(found.warnings[0].hasPrefix("Skipping empty"))
        #expect(found.warnings[1].contains("gone") && found.warnings[1].contains("newer data"))
    }

    @Test("Two servers that wrote at the same time are a conflict", arguments: [false, true])
    func conflict(isTakeover: Bool) throws {
        let copy = try restored(over: isTakeover ? original(until: 20_000) : nil)
        let found = try survey(["production": original(until: 90_000), "rehearsal": copy])
        let text = try #require(found.conflict)
        #expect(text.contains("production: the server that was never restored, until "))
        #expect(text.contains("rehearsal: the server restored to \(utc(20_000 as WallTime))"))
    }

    @Test("The changes that a restore left out cause a warning with the way to get them")
    func leftOut() throws {
        let earlier = try original(until: 50_000)
        let period = "from \(utc(20_000 as WallTime)) to \(utc(50_000 as WallTime))"
        let found = try survey(["old": earlier, "new": restored(over: earlier)])
        #expect(found.current == ["new"] && found.conflict == nil)
        try #require(found.warnings.map { $0.contains(period) } == [true, true])
        #expect(found.warnings[0].contains("--from old"))
        #expect(found.warnings[1].contains("--to \(utc(50_000 as WallTime))"))
        // Without a takeover, no manifest shows that the original had stopped before the restore.
        #expect(try survey(["old": earlier, "new": restored()]).conflict != nil)
    }

    @Test("A restore to the end of the backup causes no warning")
    func complete() throws {
        let earlier = try original(until: 20_000)
        let found = try survey(["old": earlier, "new": restored(over: earlier)])
        #expect(found.current == ["new"] && found.outdated == ["old"])
        #expect(found.conflict == nil && found.warnings == [])
    }
}
