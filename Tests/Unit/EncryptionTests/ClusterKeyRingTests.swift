import Encryption
import Primitives
import Testing

/// Tests of `ClusterKeyRing`, the key ring that holds the cluster's wrap keys.
@Suite("The cluster key ring")
struct ClusterKeyRingTests {
    private let root = SecretKey(counting(from: 1, 32))
    private let other = SecretKey(counting(from: 2, 32))
    private let nonce = counting(from: 50, 12)
    private let ring: ClusterKeyRing

    init() {
        ring = ClusterKeyRing.create(root: root, milliseconds: 1000, random: Seeded(seed: 1).bytes)
    }

    private func code(_ body: () throws -> Void) -> ErrorCode? {
        do { try body() } catch { return (error as? KeyError)?.code }
        return nil
    }

    private func begun(_ ring: ClusterKeyRing, seed: UInt64) -> ClusterKeyRing {
        ring.beginning(above: 0, milliseconds: 2000, random: Seeded(seed: seed).bytes)
    }

    @Test("An encoded cluster key ring decrypts with the root key and keeps its epochs and states")
    func roundTrip() throws {
        let written = try begun(ring, seed: 2).dropping(before: 1)
        let opened = try ClusterKeyRing(opening: written.encoded(nonce: nonce), root: root)
        #expect(opened.clusterID == ring.clusterID && opened.generation == 2)
        #expect(opened.hasSameKeys(of: written) && !opened.hasSameKeys(of: ring))
        #expect(opened.currentWrapKey.key.isSame(as: ring.currentWrapKey.key))
        #expect(opened.epochs.map(\.state) == [.inUse, .begun])
        #expect(opened.epochs.map(\.createdMilliseconds) == [1000, 2000])
        #expect(
            code { _ = try ClusterKeyRing(opening: written.encoded(nonce: nonce), root: other) }
                == .keyMismatch
        )
    }

    @Test("Every flipped bit of a cluster key ring is rejected, even with a recomputed checksum")
    func flipped() {
        let file = begun(ring, seed: 2).encoded(nonce: nonce)
        for changed in flips(of: file) {
            #expect(
                code { _ = try ClusterKeyRing(opening: changed, root: root) } == .keyringCorrupt
            )
        }
        for changed in flips(of: Array(file.dropLast(32))) {
            let forged = changed + Cipher.sha256(changed)
            #expect(code { _ = try ClusterKeyRing(opening: forged, root: root) } != nil)
        }
    }

    @Test("A node key ring cannot be opened as a cluster key ring, or vice versa")
    func kinds() {
        let node = KeyRing.create(root: root, milliseconds: 1, random: Seeded(seed: 3).bytes)
        #expect(
            code { _ = try ClusterKeyRing(opening: node.encoded(nonce: nonce), root: root) }
                == .keyringCorrupt
        )
        #expect(
            code { _ = try KeyRing(opening: ring.encoded(nonce: nonce), root: root) }
                == .keyringCorrupt
        )
    }

    @Test("A new epoch wraps no keys until it is activated")
    func states() throws {
        let first = ring.currentWrapKey.epoch
        #expect(first.number == 1 && ring.begun().isEmpty)
        let waiting = begun(ring, seed: 2)
        let second = try #require(waiting.begun().last)
        #expect(second.number == 2 && waiting.currentWrapKey.epoch == first)
        #expect(waiting.key(of: second) != nil, "it opens what others wrapped under it")
        #expect(code { _ = try waiting.dropping(before: 2) } == .keyringState)
        let used = try waiting.using(second)
        #expect(used.currentWrapKey.epoch == second && used.begun().isEmpty)
        #expect(try used.using(second).generation == used.generation)
        let dropped = try used.dropping(before: 2)
        #expect(dropped.epochs.map(\.epoch) == [second] && dropped.floor == 2)
        #expect(dropped.key(of: first) == nil)
        #expect(try dropped.dropping(before: 2).generation == dropped.generation)
        #expect(code { _ = try dropped.using(first) } == .keyringState)
    }

    @Test(
        "A new epoch's number exceeds all known numbers, including those found only in stored rows"
    )
    func numbers() {
        #expect(begun(begun(ring, seed: 2), seed: 3).begun().last?.number == 3)
        let above = ring.beginning(above: 7, milliseconds: 1, random: Seeded(seed: 4).bytes)
        #expect(above.begun().last?.number == 8)
    }

    @Test("Two nodes that create the same epoch number get distinct keys, and a merge keeps both")
    func sameNumber() throws {
        let local = begun(ring, seed: 2)
        let remote = begun(ring, seed: 3)
        let (one, two) = (try #require(local.begun().last), try #require(remote.begun().last))
        #expect(one.number == two.number && one != two)
        let both = try local.merging(remote.handover)
        #expect(
            both.epochs.map(\.epoch) == [ring.currentWrapKey.epoch, min(one, two), max(one, two)]
        )
        for (epoch, from) in [(one, local), (two, remote)] {
            let secret = try #require(from.key(of: epoch))
            #expect(try #require(both.key(of: epoch)).isSame(as: secret))
        }
        #expect(try remote.merging(local.handover).epochs.map(\.epoch) == both.epochs.map(\.epoch))
    }

    @Test("A joining node stores the cluster key ring under its own root key")
    func joining() throws {
        let member = begun(ring, seed: 2)
        let handover = try KeyRingHandover(member.handover.encoded)
        let joined = ClusterKeyRing(joining: handover, root: other, random: Seeded(seed: 4).bytes)
        let opened = try ClusterKeyRing(opening: joined.encoded(nonce: nonce), root: other)
        #expect(opened.clusterID == ring.clusterID && opened.hasSameKeys(of: member))
        #expect(
            code { _ = try ClusterKeyRing(opening: joined.encoded(nonce: nonce), root: root) }
                == .keyMismatch
        )
    }

    @Test("Merging the key ring of a stale node does not restore a dropped epoch")
    func floor() throws {
        let stale = ring
        var local = begun(ring, seed: 2)
        local = try local.using(try #require(local.begun().last)).dropping(before: 2)
        let after = try local.merging(stale.handover)
        #expect(after.generation == local.generation && after.epochs.count == 1)
        // The stale node still needs the old epoch for its rows and drops it later itself.
        let rejoined = try stale.merging(local.handover)
        #expect(rejoined.epochs.map(\.epoch.number) == [1, 2] && rejoined.floor == 1)
        #expect(rejoined.currentWrapKey.epoch == local.currentWrapKey.epoch)
    }

    @Test("A peer's report reveals the epochs that it lacks, excluding those that it dropped")
    func lacking() throws {
        let more = begun(ring, seed: 2)
        #expect(more.holdsMore(than: ring.report()) && !ring.holdsMore(than: more.report()))
        let dropped = try more.using(try #require(more.begun().last)).dropping(before: 2)
        #expect(!more.holdsMore(than: dropped.report()))
    }

    @Test("A rolled-back key ring continues above the generation that its peers know")
    func surpassing() {
        #expect(
            ring.advancingGeneration(7).generation == 8
                && ring.advancingGeneration(0).generation == 2
        )
        #expect(ring.advancingGeneration(7).hasSameKeys(of: ring))
    }

    @Test("A key ring from another cluster is rejected")
    func otherCluster() {
        let otherClusterRing = ClusterKeyRing.create(
            root: root,
            milliseconds: 1,
            random: Seeded(seed: 9).bytes
        )
        #expect(code { _ = try ring.merging(otherClusterRing.handover) } == .keyringState)
    }

    @Test("Decoding a malformed handover or report throws instead of trapping")
    func malformed() throws {
        let handover = begun(ring, seed: 2).handover.encoded
        let report = begun(ring, seed: 2).report().encoded
        for count in 0..<handover.count {
            #expect(throws: DecodeError.self) { try KeyRingHandover(Array(handover.prefix(count))) }
        }
        for count in 0..<report.count {
            #expect(throws: DecodeError.self) { try KeyRingReport(Array(report.prefix(count))) }
        }
        #expect(throws: DecodeError.self) { try KeyRingHandover([2] + handover.dropFirst()) }
        #expect(throws: DecodeError.self) { try KeyRingReport([2] + report.dropFirst()) }
        // The only epoch is marked as not yet active, so no key could be wrapped.
        var unused = ring.handover.encoded
        unused[26] = 1
        #expect(throws: DecodeError.self) { try KeyRingHandover(unused) }
    }
}
