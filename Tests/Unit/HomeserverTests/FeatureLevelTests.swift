import Homeserver
import MatrixModel
import Primitives
import ReleasedKinds
import TestLiterals
import Testing

/// Tests the command that raises the feature level, and its interplay with the admission of nodes.
@Suite("Feature level")
struct FeatureLevelTests {
    private let second = FeatureLevel.latest

    private func raise(to level: FeatureLevel, confirmedBy nodes: UInt32...) -> Command.Action {
        .setFeatureLevel(SetFeatureLevel(level: level, confirmedBy: nodes.map { NodeID($0) }))
    }

    /// Runs a command and returns the message with which it was rejected, if any.
    private func rejection(_ leader: inout Leader, _ action: Command.Action) throws -> String? {
        guard case .rejected(let error) = try leader.run(action).decision else { return nil }
        return error.message
    }

    /// Issues a join token, and returns the rejection of the machine that presents it, if any.
    private func admit(
        _ leader: inout Leader,
        key: UInt8,
        levels: ClosedRange<FeatureLevel>
    ) throws -> String? {
        let token = JoinToken(hash: [key], expiresAt: 1_700_086_400_000)
        _ = try leader.run(.setJoinToken(SetJoinToken(name: "n\(key)", token: token)))
        let admission = AdmitNode(tokenHash: [key], key: [key], address: "h:1", levels: levels)
        return try rejection(&leader, .admitNode(admission))
    }

    @Test("Exactly the facts of release 0.10.0 belong to the lowest level")
    func lowestFacts() {
        var lowest: Set<UInt8> = []
        for golden in GoldenFact.all {
            let payload = type(of: golden.fact.payload)
            if payload.introduced == .lowest { lowest.insert(payload.kind) }
            #expect(golden.fact.requiredLevel >= payload.introduced, "\(golden)")
        }
        #expect(lowest.symmetricDifference(SecondRelease.facts) == [])
    }

    @Test("Exactly the commands of release 0.10.0 belong to the lowest level")
    func lowestCommands() {
        var lowest: Set<UInt8> = []
        for golden in GoldenCommand.all {
            let payload = type(of: golden.action.payload)
            if payload.introduced == .lowest { lowest.insert(payload.kind) }
            #expect(golden.action.requiredLevel >= payload.introduced, "\(golden)")
        }
        #expect(lowest.symmetricDifference(SecondRelease.commands) == [])
    }

    @Test("The level starts at the lowest, can be raised repeatedly and is never lowered")
    func monotonic() throws {
        var leader = try Leader(seed: 1, of: .control)
        #expect(try leader.reader.featureLevel() == .lowest)
        for level in [second, second, .lowest] {
            #expect(try rejection(&leader, raise(to: level, confirmedBy: 1)) == nil)
            #expect(try leader.reader.featureLevel() == second)
        }
    }

    @Test("A cluster whose log records no level runs at the lowest level, which it can record")
    func migrated() throws {
        var leader = try Leader(seed: 1, of: .control)
        #expect(try leader.reader.storedFeatureLevel() == .first)
        #expect(try rejection(&leader, raise(to: .lowest, confirmedBy: 1)) == nil)
        #expect(try leader.reader.storedFeatureLevel() == .lowest)
    }

    @Test("Every node that is not removed must confirm, including a first node without a row")
    func confirmations() throws {
        var leader = try Leader(seed: 1, of: .control)
        for key in 2...4 as ClosedRange<UInt8> {
            #expect(try admit(&leader, key: key, levels: .lowest...second) == nil)
        }
        _ = try leader.run(.changeNode(ChangeNode(NodeID(3), .drain)))
        _ = try leader.run(.changeNode(ChangeNode(NodeID(4), .remove)))
        let withoutFirst = try rejection(&leader, raise(to: second, confirmedBy: 2, 3))
        #expect(withoutFirst?.hasPrefix("Node 1 has not confirmed") == true)
        let withoutDraining = try rejection(&leader, raise(to: second, confirmedBy: 1, 2))
        #expect(withoutDraining?.hasPrefix("Node 3 has not confirmed") == true)
        #expect(try leader.reader.featureLevel() == .lowest)
        #expect(try rejection(&leader, raise(to: second, confirmedBy: 1, 2, 3)) == nil)
        #expect(try leader.reader.featureLevel() == second)
    }

    @Test("The level is not decided while the admission of a node is in flight")
    func admissionInFlight() throws {
        var leader = try Leader(seed: 1, of: .control)
        let token = JoinToken(hash: [2], expiresAt: 1_700_086_400_000)
        _ = try leader.run(.setJoinToken(SetJoinToken(name: "b", token: token)))
        let admission = AdmitNode(
            tokenHash: [2],
            key: [2],
            address: "h:1",
            levels: .lowest ... .lowest
        )
        _ = try leader.decide(.admitNode(admission))
        guard case .wait = try leader.decide(raise(to: second, confirmedBy: 1)) else {
            Issue.record("the command did not wait for the admission")
            return
        }
    }

    @Test("A machine is admitted only if its release can run at the cluster's level")
    func admission() throws {
        var leader = try Leader(seed: 1, of: .control)
        let tooNew = try admit(&leader, key: 2, levels: second...second)
        #expect(tooNew?.contains("too new") == true)
        #expect(try admit(&leader, key: 2, levels: .lowest...second) == nil)
        #expect(try rejection(&leader, raise(to: second, confirmedBy: 1, 2)) == nil)
        // The first machine is already a member and repeats its request with an older release.
        for key in [2, 3] as [UInt8] {
            #expect(
                try admit(&leader, key: key, levels: .lowest ... .lowest)?.contains("too old")
                    == true
            )
        }
        #expect(try leader.reader.nodes().map(\.id) == [NodeID(2)])
    }

    #if TEST_FEATURE_LEVEL
    @Test("A command or fact that wraps another needs the level of its content")
    func wrapped() {
        let fact = Fact.testMarkerSet(TestMarkerSet(1))
        var writer = ByteWriter()
        fact.encode(into: &writer)
        let queued = Fact.outboxQueued(OutboxQueued(target: 1, message: writer.bytes))
        #expect(queued.requiredLevel == .test)
        let delivery = DeliverMessage(
            source: PartitionID(1),
            sequence: 1,
            after: nil,
            message: fact
        )
        #expect(Command.Action.deliverMessage(delivery).requiredLevel == .test)
        let confirmed = Confirmed(
            userID: UserID(trusted: "@a:x"),
            passwordVersion: 1,
            action: .setTestMarker(SetTestMarker(1))
        )
        #expect(Command.Action.confirmed(confirmed).requiredLevel == .test)
    }
    #endif
}
