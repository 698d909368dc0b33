import Foundation
import FuzzTargets
import Testing

/// Tests that every seed and regression input passes its fuzz target.
@Suite("Fuzz corpus")
struct CorpusTests {
    private static let corpus = URL(filePath: #filePath).deletingLastPathComponent()
        .deletingLastPathComponent().appending(path: "Corpus")

    @Test("The backup target decrypts a seed and reaches the facts in its log entries")
    func backupDepth() throws {
        let seed = try Data(contentsOf: Self.corpus.appending(path: "backup/whole-backup"))
        #expect(try BackupReaderTarget.fileCount(in: Array(seed)) == 1)
    }

    @Test("Every seed and regression input passes its target", arguments: FuzzTarget.allCases)
    func replay(target: FuzzTarget) throws {
        let files = try FileManager.default.contentsOfDirectory(
            at: Self.corpus.appending(path: target.rawValue),
            includingPropertiesForKeys: nil
        )
        #expect(!files.isEmpty)
        for file in files {
            #expect(throws: Never.self, "\(file.lastPathComponent)") {
                try target.check(Array(try Data(contentsOf: file)))
            }
        }
    }
}
