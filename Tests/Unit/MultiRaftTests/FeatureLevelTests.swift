#if TEST_FEATURE_LEVEL
import Homeserver
import KeyValue
import MatrixModel
import MessageLog
import MultiRaft
import Partitions
import Primitives
import Projections
import Raft
import Testing

/// Tests that the scheduler writes no format above the cluster's feature level, and that it stops
/// at a format above its release.
@Suite("Feature levels in the scheduler")
struct FeatureLevelTests {
    private let partition = SchedulerFixture.partition

    private func command(_ action: Command.Action, _ number: UInt64 = 1) -> Command {
        Command(id: CommandID(high: 7, low: number), resultLifetime: 60_000, action: action)
    }

    private var marker: Command { command(.setTestMarker(SetTestMarker(5))) }

    private var forwardedMarker: PeerRequest {
        let request = ForwardedRequest(partition: partition, clock: .zero, .command(marker))
        return PeerRequest(from: NodeID(2), number: 1, request)
    }

    private func storedMarker(_ store: MemoryKeyValueStore) throws -> UInt64? {
        try StateReader(RowSpaces()[partition], store).testMarker()
    }

    /// Makes a follower store and apply a committed entry.
    private func commit(
        _ payload: [UInt8],
        in world: inout SchedulerFixture
    ) throws -> [PartitionFault] {
        var append = Message(.append, from: ReplicaID(2), to: ReplicaID(1), term: Term(2))
        (append.logTerm, append.index, append.commit) = (Term(1), LogIndex(1), LogIndex(2))
        append.entries = [Entry(term: Term(2), index: LogIndex(2), kind: .normal, payload: payload)]
        return try world.run([.message(partition, append)]).faults + world.sync().faults
    }

    private static func entry(_ body: [UInt8]) -> [UInt8] {
        EntryEnvelope.encode(clock: HybridTimestamp(milliseconds: 1_700_000_000_000), body: body)
    }

    private static let markerEntry = entry(EntryBody.encode([.testMarkerSet(TestMarkerSet(5))]))

    @Test("A command of the next level is rejected until all nodes have confirmed that level")
    func finalization() throws {
        let cluster = try SteppedCluster(nodes: 3, release: .next, level: .latest)
        guard case .rejected(let error) = try cluster.perform(marker, in: partition) else {
            Issue.record("the command was accepted before finalization")
            return
        }
        #expect(error.code == .unrecognized && error.status == 400)
        #expect(error.message.contains("warbler cluster finalize"))

        let raise = SetFeatureLevel(level: .test, confirmedBy: [NodeID(1), NodeID(2), NodeID(3)])
        _ = try cluster.perform(command(.setFeatureLevel(raise), 2), in: .control)
        guard case .completed = try cluster.perform(marker, in: partition) else {
            Issue.record("the command was rejected after finalization")
            return
        }
        try cluster.run { cluster.nodes.values.allSatisfy { $0.node.featureLevel == .test } }
    }

    @Test("A leader does not raise the cluster above the level of its own release")
    func finalizationByOutdatedLeader() throws {
        let cluster = try SteppedCluster(nodes: 1, release: .current, level: .latest)
        let raise = command(
            .setFeatureLevel(SetFeatureLevel(level: .test, confirmedBy: [NodeID(1)]))
        )
        guard case .rejected(let error) = try cluster.perform(raise, in: .control) else {
            Issue.record("the level was raised")
            return
        }
        #expect(error.message.contains("does not support feature level"))
        #expect(cluster.nodes[NodeID(1)]?.node.featureLevel == .latest)
    }

    @Test("A new cluster starts at the level with which it is bootstrapped")
    func bootstrap() throws {
        let cluster = try SteppedCluster(nodes: 1, release: .next, level: .test)
        guard case .completed = try cluster.perform(marker, in: partition) else {
            Issue.record("the command was rejected")
            return
        }
        #expect(cluster.nodes[NodeID(1)]?.node.featureLevel == .test)
    }

    @Test("A new node starts at the highest level of its release, and keeps it after an upgrade")
    func initialLevel() throws {
        for (release, level) in [(Release.previous, FeatureLevel.lowest), (.current, .latest)] {
            let memory = MemoryNode()
            var settings = SchedulerSettings()
            settings.release = release
            try memory.start(host: settings).stop()
            let node = try memory.start()
            defer { node.stop() }
            #expect(node.featureLevel == level)
        }
    }

    @Test("A fact of the next level is not proposed before finalization")
    func proposal() throws {
        // The command is of the lowest level, so only the check of its facts can stop it.
        var world = try SchedulerFixture(release: .next)
        let before = try world.records
        let zero = command(.setTestMarker(SetTestMarker(0)))
        let output = try world.run([.command(partition, zero, after: .zero, token: 1)])
        guard case .command(1, .rejected(let error))? = output.responses.first else {
            Issue.record("the command was not rejected")
            return
        }
        #expect(error.message.contains("warbler cluster finalize"))
        try world.settle()
        #expect(try world.records == before)
        #expect(world.replica?.isReady == true)
    }

    @Test(
        "A leader whose control partition is behind accepts a forwarded command of the next level"
    )
    func forwardedToNextRelease() throws {
        var world = try SchedulerFixture(release: .next)
        #expect(PeerMessage.request(forwardedMarker).requiredLevel == .test)
        _ = try world.run([.request(forwardedMarker)])
        try world.settle()
        #expect(try storedMarker(world.memory.state) == 5)
    }

    @Test("A leader of the previous release drops a forwarded command of the next level")
    func forwardedToCurrentRelease() throws {
        var world = try SchedulerFixture()
        let output = try world.run([.request(forwardedMarker)])
        #expect(output.log == nil && output.peerMessages.isEmpty && output.faults.isEmpty)
        #expect(world.scheduler.featureLevel == .lowest)
    }

    @Test("A follower applies an entry of the next level before it knows that level")
    func appliedEarly() throws {
        var world = try SchedulerFixture(voters: [1, 2, 3], release: .next)
        #expect(try commit(Self.markerEntry, in: &world).isEmpty)
        #expect(try storedMarker(world.memory.state) == 5)
    }

    @Test(
        "An intact entry of an unknown format stops the node and keeps the replica",
        arguments: [
            markerEntry,
            entry([EntryBody.version, 1, 0xFF, 1]),
            entry([EntryBody.version, 1, FeatureLevelSet.kind, 2, 1]),
            entry([EntryBody.version + 1]),
            entry(EntryBody.encode([.featureLevelSet(FeatureLevelSet(.test))])),
            [0xFF] + entry([]).dropFirst(),
        ]
    )
    func unknownFormat(payload: [UInt8]) throws {
        var world = try SchedulerFixture(voters: [1, 2, 3])
        #expect(throws: UnsupportedFormat.self) { try commit(payload, in: &world) }
        #expect(world.replica != nil)
        #expect(try storedMarker(world.memory.state) == nil)
    }

    @Test("A malformed entry of a known format takes only its partition out of service")
    func malformed() throws {
        var world = try SchedulerFixture(voters: [1, 2, 3])
        let faults = try commit(
            Self.entry([EntryBody.version, 1, FeatureLevelSet.kind, 1]),
            in: &world
        )
        #expect(faults.first?.cause is DecodeError)
        #expect(world.replica == nil)
    }
}
#endif
