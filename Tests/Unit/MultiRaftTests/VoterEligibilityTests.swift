import Encryption
import Homeserver
import KeyValue
import MatrixModel
import MultiRaft
import Partitions
import Primitives
import Projections
import Raft
import TestLiterals
import Testing

/// Tests that a replica votes only while its node has everything that a majority must store.
@Suite("Eligibility of voters")
struct VoterEligibilityTests {
    private func node(
        _ number: UInt32,
        of cluster: GrowingCluster
    ) throws -> Node<MemoryKeyValueStore> {
        try #require(cluster.machines[NodeID(number)]?.node).node
    }

    @Test("A learner is promoted only after its node has copied the uploaded files")
    func files() throws {
        let cluster = try GrowingCluster(requiresFilesToVote: true)
        for number in 2...3 as ClosedRange<UInt32> { try cluster.join(number) }
        try node(2, of: cluster).updateHasFiles(true)
        try cluster.run(for: 15)
        #expect(try cluster.isHeld(by: [1], learners: [2, 3]))
        try node(3, of: cluster).updateHasFiles(true)
        try cluster.run { try $0.isHeld(by: [1, 2, 3]) }
    }

    private let uploader: UserID = "@a:t.example"
    private var home: PartitionID { PartitionMap(count: 2).partition(of: uploader) }

    private func upload(_ number: Int) -> Command.Action {
        .storeMedia(
            StoreMedia(
                userID: uploader,
                mediaID: "m\(number)",
                isAwaited: false,
                blob: .zero,
                size: 1,
                details: MediaDetails(key: [1], type: "t", name: "")
            )
        )
    }

    private func uploadFirstFile(to cluster: GrowingCluster) throws {
        let account = CreateAccount(
            userID: uploader,
            passwordHash: "$h$",
            isAdministrator: false,
            device: nil
        )
        try cluster.perform(.createAccount(account), in: home)
        try cluster.perform(upload(0), in: home)
        try cluster.run(for: 1)
    }

    /// Reports to all nodes that `holders` have the files up to `index`.
    private func report(_ index: LogIndex, of holders: [UInt32], to cluster: GrowingCluster) {
        for machine in cluster.machines.values {
            for holder in holders {
                machine.node?.node.updateFileProgress([home: index], of: NodeID(holder))
            }
        }
    }

    @Test("Learners that trail constant uploads are promoted, but only with every earlier file")
    func constantUploads() throws {
        let cluster = try GrowingCluster()
        try uploadFirstFile(to: cluster)
        let leader = try node(1, of: cluster)
        report(.zero, of: [1], to: cluster)
        for number in 2...3 as ClosedRange<UInt32> { try cluster.join(number) }
        try cluster.run(for: 15)
        #expect(try cluster.voters(.control, at: 1) == [1, 2, 3])
        #expect(try cluster.voters(home, at: 1) == [1])

        // The reports are always one second old, and a file arrives every 250 ms.
        try cluster.perform(upload(1), in: home)
        var history = [LogIndex](repeating: .zero, count: 20)
        var (step, reported) = (1, LogIndex.zero)
        try cluster.run { cluster in
            guard try cluster.voters(home, at: 1) == [1] else { return true }
            step += 1
            if step.isMultiple(of: 5) {
                let id = CommandID(high: 1, low: UInt64(step))
                leader.submit(Command(id: id, resultLifetime: 0, action: upload(step)), to: home) {
                    _ in
                }
            }
            history.append(leader.applied(home))
            reported = history.removeFirst()
            report(reported, of: [1, 2, 3], to: cluster)
            return false
        }
        let rows = leader.view().reader(home)
        let change = try #require(try rows.group).since
        let uploads = try rows.blobChanges(after: .zero, limit: 1_000).map(\.index)
        #expect(!uploads.isEmpty)
        #expect(uploads.allSatisfy { $0 <= reported || $0 > change })
        try cluster.perform(upload(2), in: home)
    }

    @Test(
        "A blocked change of the voters names the awaited nodes and pauses uploads ever less often"
    )
    func blockedChange() throws {
        let cluster = try GrowingCluster()
        try uploadFirstFile(to: cluster)
        let index = try node(1, of: cluster).applied(home)
        report(index, of: [1], to: cluster)
        for number in 2...3 as ClosedRange<UInt32> { try cluster.join(number) }
        func pause() -> UploadPause? {
            cluster.machines[NodeID(1)]?.node?.partitionStatuses().first { $0.partition == home }?
                .uploadPause
        }
        try cluster.run { _ in pause() != nil }
        // Further pauses begin after 10, 30 and 70 seconds.
        try cluster.run(for: 60)
        #expect(pause()?.retries == 2)
        #expect(pause()?.awaitedNodes.sorted() == [NodeID(2), NodeID(3)])
        report(index, of: [2, 3], to: cluster)
        try cluster.run { try $0.voters(home, at: 1) == [1, 2, 3] }
        #expect(pause() == nil)
    }

    @Test("The voters shrink only after a majority of the remaining ones has every file")
    func fewerVoters() throws {
        let cluster = try GrowingCluster()
        for number in 2...5 as ClosedRange<UInt32> { try cluster.join(number) }
        try cluster.run { try $0.isHeld(by: [1, 2, 3, 4, 5]) }
        try uploadFirstFile(to: cluster)
        let index = try node(1, of: cluster).applied(home)
        report(index, of: [1, 4, 5], to: cluster)
        for number in 4...5 as ClosedRange<UInt32> { cluster.stop(number) }
        try cluster.run { try $0.voters(.control, at: 1) == [1, 2, 3] }
        try cluster.run(for: 15)
        #expect(try cluster.voters(home, at: 1) == [1, 2, 3, 4, 5])
        report(index, of: [2], to: cluster)
        try cluster.run { try $0.voters(home, at: 1) == [1, 2, 3] }
    }

    @Test("A learner of the key partition is promoted only after it has all wrap keys")
    func wrapKeys() throws {
        let cluster = try GrowingCluster()
        let old = try node(1, of: cluster).keys.ring
        let new = old.beginning(above: 0, milliseconds: 2, random: randomBytes)
        let files = [new, old, old].map { MemoryKeyRingFiles($0) }
        var loops = [KeyRingLoop(try node(1, of: cluster), ring: files[0].store)]
        func advanceLoops() throws {
            for loop in loops { while loop.isDue { _ = try loop.advance() } }
        }
        for number in 2...3 as ClosedRange<UInt32> { try cluster.join(number) }
        for _ in 0..<15 {
            try advanceLoops()
            try cluster.run(for: 1)
        }
        #expect(try cluster.voters(.control, at: 1) == [1, 2, 3])
        #expect(try cluster.voters(.keys, at: 1) == [1])

        for number in 2...3 {
            loops.append(
                KeyRingLoop(try node(UInt32(number), of: cluster), ring: files[number - 1].store)
            )
        }
        try cluster.run { cluster in
            try advanceLoops()
            return try cluster.isHeld(by: [1, 2, 3])
        }
        #expect(files.allSatisfy { $0.state.current.hasSameKeys(of: new) })
    }

    @Test("A replica that has lost acknowledged entries stays discarded after a restart")
    func discardedReplica() throws {
        let cluster = try GrowingCluster()
        for number in 2...3 as ClosedRange<UInt32> { try cluster.join(number) }
        try cluster.run { try $0.isHeld(by: [1, 2, 3]) }
        let partition = PartitionID(1)
        let statuses = try #require(cluster.machines[NodeID(1)]?.node).partitionStatuses()
        let status = try #require(statuses.first { $0.partition == partition })
        let voters = try #require(try cluster.group(partition, at: 1)).members.voters
        let replica = try #require(voters.first { $0 != status.leader })
        let number = replica.node.raw

        // The request for a replacement does not reach the leader before the restart.
        cluster.loses = { from, _ in from == replica.node }
        var message = Message(.heartbeat, from: status.leader, to: replica, term: status.term)
        message.commit = status.last.advanced(by: 100)
        try node(number, of: cluster).receive(.raft(partition, message))
        try cluster.step()
        cluster.stop(number)
        try cluster.start(number)
        #expect(try node(number, of: cluster).faults.map(\.partition) == [partition])

        cluster.loses = { _, _ in false }
        try cluster.run { cluster in
            try cluster.isHeld(by: [1, 2, 3])
                && cluster.group(partition, at: number)?.members.contains(replica) == false
        }
    }
}
