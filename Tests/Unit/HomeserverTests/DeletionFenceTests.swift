import Homeserver
import MatrixModel
import Primitives
import Projections
import Testing

/// Tests the order of key destruction and new legal holds.
@Suite("Deletion fences")
struct DeletionFenceTests {
    private func destruction(at leader: Leader) throws -> Command.Action {
        let index = try #require(try leader.reader.applied?.index)
        return .destroyKeys(DestroyKeys([5], checkedAt: index))
    }

    @Test("A deletion that was prepared before a fence is rejected until it is prepared again")
    func fenced() throws {
        var leader = try Leader(seed: 1)
        let early = try destruction(at: leader)
        _ = try leader.run(.fenceDeletions(FenceDeletions()))
        #expect(try leader.run(early).rejection == MatrixError.changedMeanwhile)
        let late = try destruction(at: leader)
        try leader.record([])
        #expect(try leader.run(late).facts != nil, "other entries do not reject the deletion")
    }

    @Test("A new leader rejects a deletion that was prepared before its last entry")
    func newLeader() throws {
        var leader = try Leader(seed: 1)
        let early = try destruction(at: leader)
        try leader.record([])
        #expect(try leader.run(early).rejection == MatrixError.changedMeanwhile)
    }

    @Test("A deletion waits for a fence that is in flight")
    func inFlight() throws {
        var leader = try Leader(seed: 1)
        let early = try destruction(at: leader)
        _ = try leader.decide(.fenceDeletions(FenceDeletions()))
        guard case .wait = try leader.decide(early) else {
            Issue.record("the deletion did not wait")
            return
        }
    }
}
