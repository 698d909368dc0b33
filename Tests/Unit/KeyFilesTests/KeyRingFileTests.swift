import Encryption
import Glibc
import KeyFiles
import Primitives
import Testing

/// Tests of the crash safety, corruption recovery and secure erasure of a node's key ring files.
@Suite("Key ring files")
struct KeyRingFileTests {
    private let directory = TemporaryDirectory()
    private let root = SecretKey([UInt8](repeating: 1, count: 32))
    private let other = SecretKey([UInt8](repeating: 2, count: 32))
    private var file: KeyRingFile { KeyRingFile(directory: directory.path) }

    private func code(_ body: () throws -> Void) -> ErrorCode? {
        do { try body() } catch { return (error as? KeyError)?.code }
        return nil
    }

    @Test("A key ring is created only once, with mode 0600, and loads with its root key")
    func create() throws {
        #expect(!file.exists)
        #expect(code { _ = try file.load(root: root) } == .keyringMissing)
        let ring = try file.create(root: root, milliseconds: 5)
        let loaded = try file.load(root: root)
        #expect(loaded.ring.ringID == ring.ringID && !loaded.isPrevious)
        #expect(code { _ = try file.create(root: root, milliseconds: 6) } == .keyringMissing)
        #expect(try file.load(root: root).ring.ringID == ring.ringID)
        #expect(try file.preamble().generation == 1)
        var status = stat()
        stat(directory.file("KEYRING"), &status)
        #expect(status.st_mode & 0o777 == 0o600)
    }

    @Test("No key ring file contains the root key, raw or encoded")
    func rootNotStored() throws {
        let key = Entropy.bytes(32)
        _ = try file.create(root: SecretKey(key), milliseconds: 5)
        _ = try file.rotate(.data, root: SecretKey(key), milliseconds: 6)
        for name in directory.names {
            let bytes = try #require(directory.read(name))
            #expect(!contains(bytes, key))
            #expect(!contains(bytes, RootKeyText.encode(key).dropLast()))
        }
    }

    @Test("The key ring file contains no key in plaintext")
    func keysNotStored() throws {
        let ring = try file.create(root: root, milliseconds: 5)
        let bytes = try #require(directory.read("KEYRING"))
        for key in ring.keys { #expect(!contains(bytes, key.secret.exposedBytes)) }
    }

    @Test("A wrong root key is rejected and leaves the files unchanged")
    func wrongRoot() throws {
        _ = try file.create(root: root, milliseconds: 5)
        _ = try file.rotate(.data, root: root, milliseconds: 6)
        let before = (directory.read("KEYRING"), directory.read("KEYRING.prev"))
        #expect(code { _ = try file.load(root: other) } == .keyMismatch)
        #expect(code { _ = try file.rotate(.data, root: other, milliseconds: 7) } == .keyMismatch)
        #expect(directory.read("KEYRING") == before.0)
        #expect(directory.read("KEYRING.prev") == before.1)
    }

    @Test(
        "Loading a corrupt or missing key ring falls back to the previous generation with a warning"
    )
    func fallBack() throws {
        _ = try file.create(root: root, milliseconds: 5)
        _ = try file.rotate(.data, root: root, milliseconds: 6)
        let bytes = try #require(directory.read("KEYRING"))
        for corrupt in [[], Array(bytes.dropLast()), bytes.dropLast() + [bytes.last! ^ 1]] {
            directory.write("KEYRING", corrupt)
            let loaded = try file.load(root: root)
            #expect(loaded.isPrevious && loaded.ring.generation == 1)
            #expect(loaded.warnings.map(\.code) == [.keyringCorrupt])
        }
        unlink(directory.file("KEYRING"))
        #expect(try file.load(root: root).warnings.map(\.code) == [.keyringMissing])
        #expect(
            code { _ = try file.load(root: root, minimumGeneration: 2) } == .keyringRollback
        )
        #expect(code { _ = try file.load(root: other) } == .keyMismatch)
        directory.write("KEYRING.prev", [1, 2, 3])
        directory.write("KEYRING", [1, 2, 3])
        #expect(code { _ = try file.load(root: root) } == .keyringCorrupt)
    }

    @Test("An intact key ring of a later version is refused, and the previous one is not used")
    func laterVersion() throws {
        _ = try file.create(root: root, milliseconds: 5)
        _ = try file.rotate(.data, root: root, milliseconds: 6)
        var bytes = Array(try #require(directory.read("KEYRING")).dropLast(Digest.count))
        // The low byte of the version, which follows the magic.
        bytes["WBLRING1".utf8.count + 1] += 1
        directory.write("KEYRING", bytes + Cipher.sha256(bytes))
        #expect(code { _ = try file.load(root: root) } == .nodeVersion)
    }

    @Test("If one key ring file is unreadable, the other is used and the next change repairs both")
    func unreadable() throws {
        let ring = try file.create(root: root, milliseconds: 5)
        for name in ["KEYRING", "KEYRING.prev"] {
            unlink(directory.file(name))
            // Nothing is mapped at address 0, so a read there fails like a read of a bad sector.
            #expect(symlink("/proc/self/mem", directory.file(name)) == 0)
            let loaded = try file.load(root: root)
            #expect(loaded.isPrevious == (name == "KEYRING"))
            #expect(loaded.ring.generation == ring.generation)
            _ = try file.change(root: root, inBoth: true) { $0 }
            for name in ["KEYRING", "KEYRING.prev"] {
                let bytes = try #require(directory.read(name))
                #expect(try KeyRing(opening: bytes, root: root).ringID == ring.ringID)
            }
        }
    }

    @Test("Changing a corrupt key ring keeps the intact previous generation")
    func corruptNotKept() throws {
        _ = try file.create(root: root, milliseconds: 5)
        _ = try file.rotate(.data, root: root, milliseconds: 6)
        let good = directory.read("KEYRING.prev")
        directory.write("KEYRING", [0, 0, 0])
        _ = try file.rotate(.mac, root: root, milliseconds: 7)
        #expect(directory.read("KEYRING.prev") == good)
        #expect(try file.load(root: root).ring.epochs(of: .mac) == [1, 2])
    }

    @Test("The key ring loads from every state that a crash during a change can leave")
    func crashStates() throws {
        _ = try file.create(root: root, milliseconds: 5)
        let first = try #require(directory.read("KEYRING"))
        _ = try file.rotate(.data, root: root, milliseconds: 6)
        let second = try #require(directory.read("KEYRING"))
        let states: [[String: [UInt8]]] = [
            ["KEYRING": first, "KEYRING.new": Array(second.prefix(40))],
            ["KEYRING": first, "KEYRING.new": second],
            ["KEYRING": first, "KEYRING.new": second, "KEYRING.old": first],
            ["KEYRING": first, "KEYRING.prev": first, "KEYRING.new": second],
            ["KEYRING": second, "KEYRING.prev": first],
        ]
        for state in states {
            for name in directory.names { unlink(directory.file(name)) }
            for (name, bytes) in state { directory.write(name, bytes) }
            #expect(!(try file.load(root: root).isPrevious))
            _ = try file.rotate(.data, root: root, milliseconds: 8)
            #expect(try file.load(root: root).ring.generation >= 2)
        }
    }

    @Test("A new key ring is written to both files, so corruption of one loses no key")
    func newRingTwice() throws {
        let ring = try file.create(root: root, milliseconds: 5)
        directory.write("KEYRING", [0, 0, 0])
        let loaded = try file.load(root: root)
        #expect(loaded.isPrevious && loaded.ring.ringID == ring.ringID)
        #expect(loaded.ring.epochs(of: .data) == ring.epochs(of: .data))
    }

    @Test("A change that was interrupted between the two files is completed by the next change")
    func repairsPrevious() throws {
        _ = try file.create(root: root, milliseconds: 5)
        // Writing only one file leaves the same state as a crash between the two files.
        let ring = try file.rotate(.data, root: root, milliseconds: 6)
        func previous() throws -> [UInt32] {
            try KeyRing(opening: try #require(directory.read("KEYRING.prev")), root: root)
                .epochs(of: .data)
        }
        func repair() throws -> KeyRing {
            try file.change(root: root, inBoth: true) { ring in ring }
        }
        #expect(try previous() == [1])
        #expect(try repair().generation == ring.generation)
        #expect(try previous() == [1, 2])
        let before = (directory.read("KEYRING"), directory.read("KEYRING.prev"))
        _ = try repair()
        #expect(directory.read("KEYRING") == before.0 && directory.read("KEYRING.prev") == before.1)
        unlink(directory.file("KEYRING.prev"))
        _ = try repair()
        #expect(try previous() == [1, 2])
    }

    @Test("Rotating a key, dropping an epoch and rotating the root key are persisted")
    func changes() throws {
        _ = try file.create(root: root, milliseconds: 5)
        let rotated = try file.rotate(.data, root: root, milliseconds: 6)
        #expect(rotated.current(.data).epoch == 2)
        _ = try file.drop(.data, epochs: [1], root: root)
        #expect(try file.load(root: root).ring.epochs(of: .data) == [2])
        let previous = try KeyRing(
            opening: try #require(directory.read("KEYRING.prev")),
            root: root
        )
        #expect(previous.epochs(of: .data) == [2], "the dropped key is in neither file")
        _ = try file.change(root: root) { ring throws(KeyError) in
            try ring.addingNextRoot(other, random: Entropy.bytes).promotingRoot()
        }
        #expect(try file.load(root: other).ring.current(.data).epoch == 2)
        func dropOldRoot(keeping key: SecretKey) throws {
            _ = try file.change(root: key, inBoth: true) { ring throws(KeyError) in
                try ring.droppingOldRoot(current: key, random: Entropy.bytes)
            }
        }
        #expect(code { try dropOldRoot(keeping: root) } == .keyMismatch)
        try dropOldRoot(keeping: other)
        #expect(code { _ = try file.load(root: root) } == .keyMismatch)
        unlink(directory.file("KEYRING"))
        #expect(code { _ = try file.load(root: root) } == .keyMismatch, "nor the one before")
        #expect(try file.load(root: other).ring.epochs(of: .data) == [2])
    }

    @Test("A change is rejected if the only file with the generation in use is corrupt")
    func corruptWhileInUse() throws {
        _ = try file.create(root: root, milliseconds: 5)
        let inUse = try file.rotate(.data, root: root, milliseconds: 6)
        directory.write("KEYRING", [0, 0, 0])
        let previous = directory.read("KEYRING.prev")
        let minimum = inUse.generation
        #expect(
            code {
                _ = try file.rotate(
                    .mac,
                    root: root,
                    milliseconds: 7,
                    minimumGeneration: minimum
                )
            } == .keyringRollback
        )
        #expect(
            code {
                _ = try file.change(root: root, minimumGeneration: minimum, inBoth: true) { $0 }
            } == .keyringRollback
        )
        #expect(directory.read("KEYRING") == [0, 0, 0])
        #expect(directory.read("KEYRING.prev") == previous)
    }

    @Test("An epoch that is in both files survives corruption of either")
    func corruptAfterBoth() throws {
        _ = try file.create(root: root, milliseconds: 5)
        let inUse = try file.rotate(.data, root: root, milliseconds: 6, inBoth: true)
        directory.write("KEYRING", [0, 0, 0])
        let next = try file.rotate(
            .mac,
            root: root,
            milliseconds: 7,
            minimumGeneration: inUse.generation,
            inBoth: true
        )
        #expect(next.epochs(of: .data) == [1, 2] && next.epochs(of: .mac) == [1, 2])
        directory.write("KEYRING.prev", [0, 0, 0])
        let loaded = try file.load(root: root)
        #expect(loaded.ring.epochs(of: .data) == [1, 2])
        #expect(
            try loaded.ring.key(.data, epoch: 2).exposedBytes
                == inUse.key(.data, epoch: 2).exposedBytes
        )
    }

    @Test("The disk blocks of a replaced key ring file are zeroed")
    func blocks() throws {
        _ = try file.create(root: root, milliseconds: 5)
        _ = try file.rotate(.data, root: root, milliseconds: 6)
        // Hard links keep the files' blocks readable after the key ring's own names are removed.
        directory.write("KEYRING.old", try #require(directory.read("KEYRING")))
        for name in ["KEYRING", "KEYRING.prev", "KEYRING.old"] {
            #expect(link(directory.file(name), directory.file("blocks of " + name)) == 0)
        }
        _ = try file.rotate(.data, root: root, milliseconds: 7, inBoth: true)
        for name in directory.names where name.hasPrefix("blocks of ") {
            let left = try #require(directory.read(name))
            #expect(!left.isEmpty && left.allSatisfy { $0 == 0 }, "\(name)")
        }
        #expect(try file.load(root: root).ring.epochs(of: .data) == [1, 2, 3])
    }

    @Test("The last intact generation is not zeroed, even if a crash left a second link to it")
    func sharedOld() throws {
        _ = try file.create(root: root, milliseconds: 5)
        _ = try file.rotate(.data, root: root, milliseconds: 6)
        #expect(link(directory.file("KEYRING.prev"), directory.file("KEYRING.old")) == 0)
        directory.write("KEYRING", [0, 0, 0])
        _ = try file.rotate(.mac, root: root, milliseconds: 7)
        unlink(directory.file("KEYRING"))
        #expect(try file.load(root: root).ring.generation == 1)
    }

    @Test("A corrupt key ring file is also zeroed when it is replaced")
    func corruptBlocks() throws {
        _ = try file.create(root: root, milliseconds: 5)
        var bytes = try #require(directory.read("KEYRING"))
        bytes[bytes.count / 2] ^= 1
        directory.write("KEYRING", bytes)
        #expect(link(directory.file("KEYRING"), directory.file("blocks")) == 0)
        _ = try file.rotate(.data, root: root, milliseconds: 6)
        let left = try #require(directory.read("blocks"))
        #expect(left.count == bytes.count && left.allSatisfy { $0 == 0 })
        #expect(try file.load(root: root).ring.epochs(of: .data) == [1, 2])
    }

    @Test("A concurrent change to a key ring is rejected instead of being lost")
    func locked() throws {
        _ = try file.create(root: root, milliseconds: 5)
        var inner: ErrorCode?
        _ = try file.change(root: root) { ring throws(KeyError) in
            inner = code { _ = try file.rotate(.mac, root: root, milliseconds: 6) }
            return ring.rotating(.data, milliseconds: 6, random: Entropy.bytes)
        }
        #expect(inner == .keyringIO)
        #expect(try file.load(root: root).ring.epochs(of: .data) == [1, 2])
    }
}

/// Tests of the files of the cluster key ring.
@Suite("Cluster key ring files")
struct ClusterKeyRingFileTests {
    private let directory = TemporaryDirectory()
    private let root = SecretKey([UInt8](repeating: 1, count: 32))
    private var file: ClusterKeyRingFile { ClusterKeyRingFile(directory: directory.path) }

    /// Creates and activates an epoch in one change.
    private func activateNewEpoch(inBoth: Bool) throws -> ClusterKeyRing {
        try file.change(root: root, inBoth: inBoth) { ring throws(KeyError) in
            let next = ring.beginning(above: 0, milliseconds: 6, random: Entropy.bytes)
            return try next.using(next.begun().last!)
        }
    }

    private func drop(before number: UInt32) throws -> ClusterKeyRing {
        try file.change(root: root, inBoth: true) { ring throws(KeyError) in
            try ring.dropping(before: number)
        }
    }

    private func numbers(_ ring: ClusterKeyRing) -> [UInt32] { ring.epochs.map(\.epoch.number) }

    @Test("The node and cluster key rings use separate files in one directory")
    func sharedDirectory() throws {
        let node = try KeyRingFile(directory: directory.path).create(root: root, milliseconds: 5)
        let cluster = try file.create(root: root, milliseconds: 5)
        #expect(directory.names.isSuperset(of: ["KEYRING", "CLUSTER-KEYRING.prev"]))
        #expect(try file.load(root: root).ring.clusterID == cluster.clusterID)
        let found = try KeyRingFile(directory: directory.path).load(root: root).ring
        #expect(found.ringID == node.ringID && node.ringID != cluster.ringID)
    }

    @Test("Destroying a key ring removes its files and zeroes their blocks")
    func destroyed() throws {
        _ = try file.create(root: root, milliseconds: 5)
        _ = try activateNewEpoch(inBoth: false)
        let name = "CLUSTER-KEYRING"
        for (file, blocks) in [(name, "current"), (name + ".prev", "previous")] {
            #expect(link(directory.file(file), directory.file(blocks)) == 0)
        }
        directory.write(name + ".new", [1, 2, 3])
        try file.destroy()
        #expect(!file.exists && !directory.names.contains(name + ".new"))
        for blocks in ["current", "previous"] {
            let left = try #require(directory.read(blocks))
            #expect(!left.isEmpty && left.allSatisfy { $0 == 0 })
        }
        let error = #expect(throws: KeyError.self) { try file.load(root: root) }
        #expect(error?.code == .keyringMissing)
    }

    @Test("Dropping old epochs removes them from every file, even after an interrupted attempt")
    func dropBefore() throws {
        let name = "CLUSTER-KEYRING"
        _ = try file.create(root: root, milliseconds: 5)
        let first = try #require(directory.read(name))
        let secret = try activateNewEpoch(inBoth: true).currentWrapKey.key
        let taken = try #require(directory.read(name))
        let previous = try #require(directory.read(name + ".prev"))
        #expect(numbers(try ClusterKeyRing(opening: previous, root: root)) == [1, 2])
        #expect(numbers(try drop(before: 2)) == [2])
        let dropped = try #require(directory.read(name))
        let states: [[String: [UInt8]]] = [
            ["": dropped, ".prev": dropped],
            ["": taken, ".prev": [0, 0, 0]],
            ["": taken, ".prev": first, ".new": dropped],
            ["": dropped, ".prev": taken],
            ["": dropped, ".prev": [0, 0, 0]],
            ["": dropped, ".prev": taken, ".new": dropped],
            ["": dropped, ".prev": dropped, ".old": taken],
            ["": dropped],
        ]
        for state in states {
            for name in directory.names { unlink(directory.file(name)) }
            for (end, bytes) in state { directory.write(name + end, bytes) }
            let ring = try drop(before: 2)
            #expect(numbers(ring) == [2] && ring.currentWrapKey.key.isSame(as: secret))
            for found in directory.names where !found.hasSuffix(".lock") {
                let bytes = try #require(directory.read(found))
                let held = try ClusterKeyRing(opening: bytes, root: root)
                #expect(numbers(held) == [2], "\(found) of \(state.keys.sorted())")
            }
        }
        #expect(throws: KeyError.self) { try drop(before: 3) }
        let before = directory.read(name)
        _ = try drop(before: 2)
        #expect(directory.read(name) == before, "nothing was left to drop")
    }

    @Test("The key ring survives a crash that leaves both names linked to one file")
    func oneFile() throws {
        _ = try file.create(root: root, milliseconds: 5)
        _ = try activateNewEpoch(inBoth: false)
        unlink(directory.file("CLUSTER-KEYRING.prev"))
        #expect(
            link(directory.file("CLUSTER-KEYRING"), directory.file("CLUSTER-KEYRING.prev")) == 0
        )
        #expect(numbers(try drop(before: 2)) == [2])
        #expect(numbers(try file.load(root: root).ring) == [2])
    }
}

extension EncryptedKeyRingFile where Ring == KeyRing {
    func rotate(
        _ kind: KeyKind,
        root: SecretKey,
        milliseconds: UInt64,
        minimumGeneration: UInt64 = 0,
        inBoth: Bool = false
    ) throws(KeyError) -> KeyRing {
        try change(root: root, minimumGeneration: minimumGeneration, inBoth: inBoth) { ring in
            ring.rotating(kind, milliseconds: milliseconds, random: Entropy.bytes)
        }
    }

    func drop(_ kind: KeyKind, epochs: [UInt32], root: SecretKey) throws(KeyError) -> KeyRing {
        try change(root: root, inBoth: true) { ring throws(KeyError) in
            try ring.dropping(kind, epochs: epochs)
        }
    }
}

func contains(_ bytes: [UInt8], _ needle: some Collection<UInt8>) -> Bool {
    guard let first = needle.first else { return true }
    return bytes.indices.contains {
        bytes[$0] == first && bytes[$0...].starts(with: needle)
    }
}
