import BackupFormat
import BackupService
import Blobs
import ClusterService
import Commands
import Configuration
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

@Suite("Media store")
struct MediaStoreTests {
    private struct Fixture {
        let test: TestNode
        let store: MediaStore
        let library: MediaLibrary
        let jobs: [Job]
        let storage: DirectoryStorage
        let file: StoredBlob
        let object: String

        var isCached: Bool { library.directory.has(file.blob) }

        func run(until isDone: () throws -> Bool) async throws {
            try await test.repeatUntil {
                for name in ["media-store", "media-store-probe", "media-offload", "media-cache"] {
                    try await jobs.run(name)
                }
                return try isDone()
            }
        }
    }

    private let key = SecretKey(drawnBy: Entropy.bytes)
    private let content = [UInt8](repeating: 7, count: 2_500_000)

    /// Runs a blocking operation outside the cooperative pool.
    private func call(_ body: @escaping @Sendable () throws -> Void) async throws {
        try await onThread { Result(catching: body) }.get()
    }

    private func withOffloadedFile(
        cacheBytes: UInt64,
        isDiskLow: Bool = false,
        _ body: (Fixture) async throws -> Void
    ) async throws {
        try await TestNode.run { test in
            try await test.withReplicator { replicator in
                var writer = try replicator.library.begin(under: key)
                try writer.append(content)
                let blob = try writer.finish()
                let alice = try await test.createUser("alice")
                let upload = StoreMedia(
                    userID: alice,
                    mediaID: "file",
                    isAwaited: false,
                    blob: blob,
                    size: UInt64(content.count),
                    details: MediaDetails(key: key.exposedBytes, type: "text/plain", name: "")
                )
                _ = try await test.commands.perform(
                    .storeMedia(upload),
                    in: test.node.partition(of: alice)
                )
                let source = SnapshotSource(node: test.node, directory: test.files.directory)
                var settings = Configuration()
                settings.data.directory = test.files.directory
                settings.storage.reserveCriticalBytes = 0
                settings.storage.reserveLowBytes = isDiskLow ? 1 << 60 : 0
                let disk = DiskReserve(settings)
                let store = MediaStore(source, replicator, test.commands, disk, test.logger) {
                    _ in
                }
                defer { store.stop() }
                let storage = DirectoryStorage(test.files.directory + "/bucket")
                try await call { try store.add(storage.path, access: "", cacheBytes: cacheBytes) }
                var files: [StoredBlob] = []
                try test.node.forEachFile { files.append($0) }
                let id = try #require(try test.node.mediaStoreState()).row.id
                let fixture = Fixture(
                    test: test,
                    store: store,
                    library: replicator.library,
                    jobs: store.start(after: nil),
                    storage: storage,
                    file: try #require(files.first),
                    object: "\(blob.description.prefix(2))/\(blob)-\(String(id, radix: 16))"
                )
                try await fixture.run { store.isOffloaded(fixture.file) }
                try await body(fixture)
            }
        }
    }

    @Test("An evicted file is readable, and a removal moves it back and empties the store")
    func roundTrip() async throws {
        try await withOffloadedFile(cacheBytes: 0) { fixture in
            #expect(!fixture.isCached)
            let file = try await fixture.library.open(fixture.file, with: key)
            #expect(try await file.read(65_000..<70_000) == Array(content[65_000..<70_000]))
            #expect(try await file.complete().read(0..<file.size) == content)
            fixture.library.directory.remove(fixture.file.blob)
            try await call { [store = fixture.store] in try store.remove() }
            try await fixture.run { try fixture.test.node.mediaStoreState() == nil }
            #expect(fixture.isCached)
            #expect(try fixture.storage.read(fixture.object) == nil)
        }
    }

    @Test("A damaged object is repaired from the cache")
    func repair() async throws {
        try await withOffloadedFile(cacheBytes: 1 << 30) { fixture in
            try fixture.storage.write([1], as: fixture.object)
            _ = try await fixture.store.download(fixture.file, for: nil)?.file()
            try await fixture.run { fixture.store.reports.values.first?.repairedCount == 1 }
            let object = try BlobFile("\(fixture.storage.path)/\(fixture.object)")
            #expect(try object.digest() == fixture.file.blob)
        }
    }

    @Test(
        "A corrupt object is not served, and a missing marker is an outage",
        arguments: [false, true]
    )
    func unreadable(isOutage: Bool) async throws {
        try await withOffloadedFile(cacheBytes: 0) { fixture in
            let forged =
                Array("WBLBLOB1".utf8) + [UInt8](repeating: 0, count: fixture.file.bytes - 8)
            try fixture.storage.write(forged, as: fixture.object)
            if isOutage { try fixture.storage.remove("media-store") }
            let file = try await fixture.library.open(fixture.file, with: key)
            let error = await #expect(throws: BlobError.self) { try await file.read(0..<1) }
            #expect(error?.cause == (isOutage ? .unavailable : .missing))
            #expect(!fixture.isCached)
        }
    }

    @Test("The cache shrinks below its limit when the disk is low")
    func lowDisk() async throws {
        try await withOffloadedFile(cacheBytes: 1 << 30, isDiskLow: true) { #expect(!$0.isCached) }
    }

    @Test("Downloads from a store without a marker neither fill the disk nor end the outage")
    func downloadsDuringOutage() async throws {
        try await withOffloadedFile(cacheBytes: 0) { fixture in
            try fixture.storage.remove("media-store")
            await #expect(throws: StorageError.self) {
                try await fixture.jobs.run("media-store-probe")
            }
            _ = try await fixture.library.open(fixture.file, with: key).complete()
            try await fixture.test.repeatUntil { !fixture.isCached }
            try await fixture.jobs.run("media-store")
            #expect(fixture.store.ownReport?.problem != nil)
        }
    }

    @Test("A repair does not mark an empty directory that other nodes can read")
    func unmounted() async throws {
        try await withOffloadedFile(cacheBytes: 0) { fixture in
            try fixture.storage.remove("media-store")
            fixture.store.receive(MediaStoreReport(), from: NodeID(99))
            await #expect(throws: (any Error).self) {
                try await call { [store = fixture.store] in _ = try store.beginRepair() }
            }
            #expect(try fixture.storage.read("media-store") == nil)
        }
    }

    @Test("A recovered timeline takes the store over, and a restored one cannot claim it")
    func laterTimeline() async throws {
        try await withOffloadedFile(cacheBytes: 0) { fixture in
            let storage = DirectoryStorage(fixture.storage.path + "/second")
            let former = try MediaBucket.claim(storage, for: "c-9-0")
            #expect(throws: StorageError.self) { try MediaBucket.claim(storage, for: "c-10-7") }
            try former.checkMarker()
            try MediaBucket(storage, id: former.id, owner: "c-10-7").checkMarker()
            #expect(throws: StorageError.self) { try former.checkMarker() }
        }
    }

    @Test("Another cluster cannot claim the store")
    func foreignOwner() async throws {
        try await withOffloadedFile(cacheBytes: 0) { fixture in
            _ = #expect(throws: StorageError.self) {
                try MediaBucket.claim(fixture.storage, for: "other")
            }
        }
    }
}
