import AdminProtocol
import BackupFormat
import BackupService
import Blobs
import ClusterService
import Commands
import Encryption
import GatewayTestSupport
import Homeserver
import KeyFiles
import Media
import MultiRaft
import NodeStorage
import Platform
import Primitives
import Projections
import Testing

@Suite("Uploaded files after a restore")
struct FileRestorerTests {
    @Test("The list of sources has a fixed encoding")
    func encoding() throws {
        let sources = FileSources(
            [.init(target: "a:", access: "b")],
            asOf: WallTime(milliseconds: 300)
        )
        #expect(hexadecimal(sources.encoded) == "01" + "ac02" + "01" + "02613a" + "0162")
        #expect(try FileSources(decoding: sources.encoded) == sources)
    }

    @Test("A file is not lost while its source is unmounted", arguments: [true, false])
    func unmountedSource(isCancelled: Bool) async throws {
        try await TestNode.run { test in
            let directory = test.files.directory
            let bytes = Entropy.bytes(BlobDirectory.fileSize(of: 1))
            let (blob, alice) = (Digest(of: bytes), try await test.createUser("alice"))
            let upload = StoreMedia(
                userID: alice,
                mediaID: "file",
                isAwaited: false,
                blob: blob,
                size: 1,
                details: MediaDetails(key: Entropy.bytes(32), type: "text/plain", name: "")
            )
            _ = try await test.commands.perform(
                .storeMedia(upload),
                in: test.node.partition(of: alice)
            )
            let storage = DirectoryStorage(directory + "/target")
            func mount() throws {
                try storage.prepare(["media"])
                try storage.write([1], as: BackupTarget.manifestCopy)
                try storage.write(bytes, as: BackupTarget.name(of: blob))
            }
            try mount()
            try await test.withReplicator { replicator in
                let source = SnapshotSource(node: test.node, directory: directory)
                try FileRestorer(source, replicator, test.logger)
                    .replace(
                        with: FileSources([.init(target: storage.path, access: "")], asOf: nil)
                    )
                try removeTree(storage.path)
                // A second instance finds the sources, as after a restart.
                let restorer = FileRestorer(source, replicator, test.logger)
                let jobs = [restorer.job]
                await #expect(throws: ArchiveError.self) {
                    try await jobs.succeeds("restore-files")
                }
                #expect(restorer.status?.remainingFiles == 1)
                #expect(restorer.status?.error != nil)
                #expect(replicator.lost == 0)

                try mount()
                if isCancelled { try restorer.replace(with: nil) }
                #expect(try await jobs.succeeds("restore-files"))
                #expect(restorer.status == nil)
                #expect(replicator.library.directory.has(blob) != isCancelled)
                #expect(fileSize(directory + "/restoring-files") == 0)
                try await test.repeatUntil { replicator.lost == (isCancelled ? 1 : 0) }
            }
        }
    }
}
