import Encryption
import Glibc
import KeyFiles
import KeyValue
import Platform
import Primitives
import Testing

@Suite("The seal and the root key of a data directory")
struct NodeKeyRingsTests {
    private static let seals = ["seal", "keys/SEAL"]
    private static let nodeRing = ["keys/KEYRING", "keys/KEYRING.prev"]
    private static let clusterRing = ["keys/CLUSTER-KEYRING", "keys/CLUSTER-KEYRING.prev"]

    private let directory = TemporaryDirectory()
    private let root = SecretKey(drawnBy: Entropy.bytes)
    private let next = SecretKey(drawnBy: Entropy.bytes)

    private func open(_ key: SecretKey? = nil, isNew: Bool = false) throws -> NodeKeyRings {
        try NodeKeyRings(in: directory.path, root: key ?? root, isNew: isNew)
    }

    private func code(_ body: () throws -> Any?) -> ErrorCode? {
        do { _ = try body() } catch { return (error as? KeyError)?.code ?? .keyringIO }
        return nil
    }

    /// Returns a function that gives these files their present contents again.
    private func save(_ names: [String]) -> () -> Void {
        let saved = names.map { ($0, directory.read($0)) }
        return {
            for (name, bytes) in saved {
                unlink(directory.file(name))
                if let bytes { directory.write(name, bytes) }
            }
        }
    }

    @Test("An added, older or deleted file is detected", arguments: DirectorySeal.File.allCases)
    func files(file: DirectorySeal.File) throws {
        let seal = try open(isNew: true).seal
        directory.write(file.rawValue, [1])
        #expect(code { try open().seal.read(file) } == .nodeTampered)
        try seal.write([1], to: file)
        try seal.write([2], to: file)
        #expect(try open().seal.read(file) == [2])
        directory.write(file.rawValue, [1])
        #expect(code { try open().seal.read(file) } == .nodeTampered)
        unlink(directory.file(file.rawValue))
        #expect(code { try open().seal.read(file) } == .nodeTampered)
    }

    @Test("After an interrupted write, the old and the new contents are accepted")
    func interruptedWrite() throws {
        let seal = try open(isNew: true).seal
        try seal.write([1], to: .peers)
        try ensureDirectory(directory.file("peers.part"))
        #expect(code { try seal.write([2], to: .peers) } != nil)
        #expect(try open().seal.read(.peers) == [1])
        directory.write("peers", [2])
        #expect(try open().seal.read(.peers) == [2])
    }

    @Test("Locks move to a recovered directory only if it is committed", arguments: [true, false])
    func redirection(isCommitted: Bool) throws {
        let recovered = TemporaryDirectory()
        let successor = try NodeKeyRings(in: recovered.path, root: root, isNew: true)
        let seal = try open(isNew: true).seal
        try? seal.redirect(to: successor.seal) { if !isCommitted { throw CancellationError() } }
        try seal.write([1], to: .localLocks)
        #expect(recovered.read("locks") == (isCommitted ? [1] : nil))
        #expect(directory.read("locks") == (isCommitted ? nil : [1]))
    }

    @Test("One lost copy of the seal is rewritten, and the loss of both is detected")
    func missingSeal() throws {
        _ = try open(isNew: true)
        for name in Self.seals {
            directory.write(name, [0])
            _ = try open()
        }
        for name in Self.seals { unlink(directory.file(name)) }
        #expect(code { try open() } == .nodeTampered)
    }

    @Test("A cache is ignored unless it was written under its own name")
    func caches() throws {
        let seal = try open(isNew: true).seal
        try seal.write([1], toCache: .alerts)
        #expect(seal.read(cache: .alerts) == [1])
        directory.write("closed", try #require(directory.read("alerts")))
        #expect(seal.read(cache: .closedTimestamp) == nil)
    }

    @Test("The activation of the seal keeps the files, and the older key ring cannot undo it")
    func activation() throws {
        let log = MemoryKeyValueStore(families: [.default])
        let old = KeyRing.create(root: root, milliseconds: 1, random: Entropy.bytes)
        mkdir(directory.file("keys"), 0o700)
        _ = try KeyRingFile(directory: directory.file("keys")).create(old)
        let rings = try open(isNew: true)
        try rings.seal.bind(to: log)
        try rings.seal.write([1], to: .peers)
        try rings.seal.write([2], toCache: .alerts)
        #expect(directory.read("seal") == nil && directory.read("alerts") == [2])
        let (restoreRing, deleteSeal) = (save(Self.nodeRing), save(Self.seals))
        try rings.seal.activate(for: rings.node.ring.authenticating(.smallFiles))
        _ = try rings.node.change { $0.authenticating(.smallFiles) }
        #expect(try open().seal.read(.peers) == [1])
        #expect(try open().seal.read(cache: .alerts) == [2])
        restoreRing()
        #expect(code { try open() } == .keyringRollback)
        deleteSeal()
        #expect(code { try open().seal.bind(to: log) } == .nodeTampered)
    }

    @Test("The old root key works until the provider supplies the new key")
    func rootRotation() throws {
        let rings = try open(isNew: true)
        let abandoned = SecretKey(drawnBy: Entropy.bytes)
        try rings.beginRootRotation(to: abandoned)
        try rings.beginRootRotation(to: next)
        try rings.completeRootRotation { root }
        #expect(try open().isRotatingRoot)
        #expect(code { try open(abandoned) } == .keyMismatch)
        try rings.completeRootRotation { next }
        #expect(!rings.isRotatingRoot && rings.root.isSame(as: next))
        #expect(code { try open() } == .keyMismatch)
        _ = try open(next)
    }

    @Test("A start with the new root key completes an interrupted rotation", arguments: 0...4)
    func interruptedRootRotation(filesWritten: Int) throws {
        let rings = try open(isNew: true)
        try rings.beginRootRotation(to: next)
        let files = Self.nodeRing + Self.clusterRing
        let crash = save(Array(files.dropFirst(filesWritten)) + Self.seals)
        try rings.completeRootRotation { next }
        crash()
        #expect(try !open(next).isRotatingRoot)
        for name in files {
            let bytes = try #require(directory.read(name))
            let preamble =
                try (try? KeyRing.preamble(of: bytes)) ?? ClusterKeyRing.preamble(of: bytes)
            #expect(preamble.slots.map(\.fingerprint) == [next.fingerprint], "\(name)")
        }
    }
}
