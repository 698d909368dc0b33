import Encryption
import Homeserver
import KeyValue
import Partitions
import Primitives
import Testing

import MultiRaft

/// Tests of key erasure and key ring sync on three nodes.
@Suite("Key erasure in a cluster")
struct KeyRingClusterTests {
    /// Checks that the destroyed keys are unrecoverable from all disks and that every node can
    /// decrypt the kept key.
    private func check(
        _ cluster: KeyRingCluster,
        destroyed: [UInt64],
        kept: (id: UInt64, secret: [UInt8])
    ) throws {
        for id in destroyed {
            #expect(try cluster.copies(of: id).isEmpty, "key \(id) is left")
        }
        for member in cluster.members {
            let node = try #require(cluster.node(member))
            for id in destroyed {
                guard case .destroyed = node.key(id) else {
                    Issue.record("node \(member.id) does not know that key \(id) is gone")
                    continue
                }
            }
            #expect(try node.secret(kept.id) == kept.secret)
        }
    }

    /// Creates a key and waits until every node can decrypt it.
    private func keep(_ cluster: KeyRingCluster) throws -> (id: UInt64, secret: [UInt8]) {
        let id = try cluster.makeKey()
        try cluster.run { cluster in
            cluster.members.allSatisfy { (try? cluster.node($0)?.secret(id)) != nil }
        }
        return (id, try #require(cluster.node(cluster.members[0])).secret(id))
    }

    @Test(
        "An erasure is final only when all nodes drop the old epochs, and reports the nodes that are down"
    )
    func nodeDown() throws {
        let cluster = try KeyRingCluster()
        let (gone, later) = (try cluster.makeKey(), try cluster.makeKey())
        let kept = try keep(cluster)
        #expect(try cluster.copies(of: gone).count >= 3, "the hunt finds nothing")
        let absent = cluster.members[2]
        cluster.crash(absent)

        // Two erasure rounds complete while the node is down.
        for (id, epoch) in [(gone, 2), (later, 3)] as [(UInt64, UInt32)] {
            try cluster.destroy(id)
            try cluster.run { cluster in
                try cluster.members[..<2].allSatisfy { member in
                    let rows = try #require(cluster.node(member)).keyErasure()
                    return rows.isComplete && rows.epoch == epoch
                }
            }
        }
        try cluster.run(milliseconds: 5_000)
        for member in cluster.members[..<2] {
            #expect(try #require(member.loop).pendingNodes() == [absent.id])
        }

        // The restarted node receives the missing epochs, catches up and drops the same epochs as
        // the others.
        try cluster.start(absent)
        try cluster.run { try $0.isFinal() }
        for member in cluster.members { #expect(member.ring.state.current.numbers == [3]) }
        try check(cluster, destroyed: [gone, later], kept: kept)

        // Once all nodes are up to date, their loops are idle.
        try cluster.run(milliseconds: 5_000)
        for member in cluster.members {
            let loop = try #require(member.loop)
            #expect(loop.due == nil && !loop.isDue)
        }
    }

    @Test("Erasure completes although the leader crashes with an epoch that no other node holds")
    func orphan() throws {
        let cluster = try KeyRingCluster()
        let gone = try cluster.makeKey()
        let kept = try keep(cluster)
        let leader = try cluster.destroyAndCutOff(gone)
        cluster.crash(leader)
        for member in cluster.members where member.id != leader.id { member.isCutOff = false }
        try cluster.run(milliseconds: 10_000)
        leader.isCutOff = false
        try cluster.start(leader)
        try cluster.run { try $0.isFinal() }
        try check(cluster, destroyed: [gone], kept: kept)
    }

    @Test("Without a majority no key is re-wrapped or discarded, and erasure resumes afterwards")
    func noMajority() throws {
        let cluster = try KeyRingCluster()
        let gone = try cluster.makeKey()
        let kept = try keep(cluster)
        let leader = try cluster.destroyAndCutOff(gone)
        try cluster.run(milliseconds: 30_000)
        for member in cluster.members {
            #expect(member.ring.state.current.currentWrapKey.epoch.number == 1)
            #expect(try #require(cluster.node(member)).secret(kept.id) == kept.secret)
        }
        #expect(try #require(leader.loop).pendingNodes().count == 3)
        for member in cluster.members { member.isCutOff = false }
        try cluster.run { try $0.isFinal() }
        try check(cluster, destroyed: [gone], kept: kept)
    }

    @Test("A rolled-back key ring receives the missing epochs, and its reports count again")
    func rolledBack() throws {
        let cluster = try KeyRingCluster()
        let member = cluster.members[1]
        let old = member.ring.state.current
        let gone = try cluster.makeKey()
        let kept = try keep(cluster)
        try cluster.destroy(gone)
        try cluster.run { try $0.isFinal() }
        cluster.crash(member)
        member.ring.replace(with: old)
        #expect(try !cluster.copies(of: kept.id).isEmpty)
        try cluster.start(member)
        try cluster.run { _ in member.ring.state.current.numbers == [2] }
        try cluster.run { try $0.isFinal() }
        try check(cluster, destroyed: [gone], kept: kept)
    }

    @Test("Destroyed keys eventually become unrecoverable despite random crashes", arguments: 1...6)
    func crashes(seed: UInt64) throws {
        let cluster = try KeyRingCluster(seed: seed)
        var generator = SeededGenerator(seed: seed)
        let keys = try (0..<3).map { _ in try cluster.makeKey() }
        let kept = try keep(cluster)
        cluster.isUnreliable = true
        for id in keys {
            try cluster.startAll()
            try cluster.destroy(id)
            for _ in 0..<generator.next() % 10 {
                let member = cluster.members[Int(generator.next() % 3)]
                if cluster.node(member) == nil {
                    try cluster.start(member)
                } else if generator.next() % 4 == 0 {
                    // The power fails between the two files when the node next drops epochs.
                    member.ring.stopBetweenFiles()
                } else {
                    cluster.crash(member)
                }
                try cluster.run(milliseconds: Int(generator.next() % 2_000))
            }
        }
        cluster.isUnreliable = false
        try cluster.run { cluster in
            try cluster.startAll()
            // Until a leader is elected, a node may not have applied the last destruction and so
            // reports nothing pending.
            let isKnown = cluster.members.allSatisfy { member in
                keys.allSatisfy {
                    if case .destroyed? = cluster.node(member)?.key($0) { true } else { false }
                }
            }
            return try isKnown && cluster.isFinal()
        }
        try check(cluster, destroyed: keys, kept: kept)
    }

    @Test("Removing an unreachable node replaces the wrap key that the node holds, exactly once")
    func rotationOnRemoval() throws {
        let cluster = try KeyRingCluster()
        let kept = try keep(cluster)
        let (staying, leaving) = (cluster.members[..<2], cluster.members[2])
        cluster.crash(leaving)
        try cluster.change(leaving.id, .remove)
        try cluster.run { _ in staying.allSatisfy { $0.ring.state.current.numbers == [2] } }
        let stores = staying.compactMap { cluster.cluster.memories[$0.id] }
            .flatMap { [$0.log, $0.state] }
        #expect(try openCopies(of: kept.id, in: stores, with: [leaving.ring.state.current]).isEmpty)

        for member in staying { cluster.crash(member) }
        for member in staying { try cluster.start(member) }
        try cluster.run(milliseconds: 15_000)
        for member in staying {
            #expect(member.ring.state.current.numbers == [2])
            #expect(try #require(cluster.node(member)).secret(kept.id) == kept.secret)
            #expect(try #require(member.loop).pendingNodes().isEmpty, "no data was erased")
        }
    }

    @Test("A new generation waits for a wrap key that a removed node lacks, and survives a re-wrap")
    func serverKeyGenerations() throws {
        let cluster = try KeyRingCluster(level: .latest)
        let (staying, stolen) = (cluster.members[..<2], cluster.members[2])
        func rotate(isCompromised: Bool, removedNodes: UInt32) throws {
            let command = RotateServerKeys(isCompromised: isCompromised, removedNodes: removedNodes)
            try cluster.perform(.rotateServerKeys(command))
        }
        func waitForGenerations() throws {
            try cluster.run { _ in
                staying.allSatisfy {
                    cluster.node($0)?.serverKeyGenerations.map(\.isCompromised)
                        == [true, true, false, false]
                }
            }
        }
        try rotate(isCompromised: false, removedNodes: 0)
        let early = Command(
            id: CommandID(high: 8, low: 1),
            resultLifetime: 0,
            action: .rotateServerKeys(RotateServerKeys(isCompromised: true, removedNodes: 1))
        )
        cluster.node(staying[0])?.submit(early, to: .keys) { _ in }
        try cluster.run(milliseconds: 10_000)
        #expect(cluster.node(staying[0])?.serverKeyGenerations.count == 2)
        cluster.crash(stolen)
        try cluster.change(stolen.id, .remove)
        try cluster.run { _ in staying.allSatisfy { $0.ring.state.current.numbers == [2] } }
        try rotate(isCompromised: true, removedNodes: 1)
        try rotate(isCompromised: false, removedNodes: 1)
        try waitForGenerations()
        let node = try #require(cluster.node(staying[0]))
        let fingerprints = node.serverKeyGenerations.map(\.secret.fingerprint)
        #expect(Set(fingerprints).count == 4)
        #expect(try node.uncompromisedSecret(.signingSeed).fingerprint == fingerprints[2])

        try cluster.destroy(try cluster.makeKey())
        try cluster.run { _ in staying.allSatisfy { $0.ring.state.current.numbers == [3] } }
        for member in staying { cluster.crash(member) }
        for member in staying { try cluster.start(member) }
        try waitForGenerations()
        for member in staying {
            let found = cluster.node(member)?.serverKeyGenerations.map(\.secret.fingerprint)
            #expect(found == fingerprints)
        }
    }

    @Test("A removed node destroys its key rings once it is no longer needed, and this is recorded")
    func keyDestruction() throws {
        let cluster = try KeyRingCluster()
        let gone = try cluster.makeKey()
        let (staying, leaving) = (cluster.members[0], cluster.members[2])
        func requestDestruction(_ clusterID: [UInt8], to node: NodeID) throws {
            let (from, to) = (ReplicaID(of: staying.id), ReplicaID(of: node))
            let keyDestruction = KeyDestructionRequest(clusterID, from: from, to: to, isDone: false)
            cluster.node(leaving)?.receive(.keyDestruction(keyDestruction))
            try cluster.run(milliseconds: 1_000)
        }
        try requestDestruction([UInt8](repeating: 0, count: 16), to: leaving.id)
        try requestDestruction(leaving.ring.state.current.clusterID, to: staying.id)
        #expect(!leaving.ring.state.isDestroyed, "another cluster, or another node, is meant")
        for _ in 0..<2 {
            try requestDestruction(leaving.ring.state.current.clusterID, to: leaving.id)
        }
        #expect(!leaving.ring.state.isDestroyed, "one member cannot destroy another member's keys")

        cluster.crash(leaving)
        try cluster.change(leaving.id, .remove)
        try cluster.destroy(gone)
        try cluster.run { _ in try staying.loop?.pendingNodes() == [leaving.id] }
        try cluster.run(milliseconds: 10_000)
        #expect(try staying.loop?.pendingNodes() == [leaving.id], "its disk still opens the key")

        try cluster.start(leaving)
        try cluster.run { _ in try staying.loop?.pendingNodes().isEmpty == true }
        #expect(leaving.ring.state.isDestroyed)
        try requestDestruction(leaving.ring.state.current.clusterID, to: leaving.id)
        #expect(leaving.steps.count { $0 == .keyRingsDestroyed } == 1, "its process ends once")
        for member in cluster.members where member !== leaving {
            #expect(!member.ring.state.isDestroyed)
        }
    }
}
