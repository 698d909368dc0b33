import BackupFormat
import Testing

@Suite("The write fence of a backup target")
struct WriteFenceTests {
    private struct RevokedFence: WriteFence, Error {
        let term: UInt64 = 7
        let isRevoked = true
        func confirm() throws { throw self }
    }

    private static let era = BackupManifest.firstTerm(of: 2)
    private static let names: [(String, Bool)] = [
        ("log/6-\(era + 7)", false), ("manifests/\(era + 7)-6", false), ("keys/6-7", false),
        ("log/7-\(era + 6)", true), ("manifests/\(era + 6)-7", true), ("media/7", true),
        ("manifest-copy", true),
    ]

    @Test("A former leader may write only the files of its own term", arguments: names)
    func ownTerm(name: String, isFenced: Bool) {
        // A write that passes the fence fails later, because the directory does not exist.
        let storage = DirectoryStorage("/dev/null/target", fence: RevokedFence())
        let error = #expect(throws: (any Error).self) { try storage.write([], as: name) }
        #expect((error is RevokedFence) == isFenced)
    }
}
