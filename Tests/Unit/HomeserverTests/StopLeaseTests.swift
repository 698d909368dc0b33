import Homeserver
import MatrixModel
import Primitives
import TestLiterals
import Testing

/// Tests the lease that prevents two nodes from stopping at the same time.
@Suite("Stop lease")
struct StopLeaseTests {
    private let first = StopLease(node: NodeID(1), processStartedAt: 50, expiresAt: 900)
    private let second = StopLease(node: NodeID(2), processStartedAt: 60, expiresAt: 900)

    @Test("A lease ends when it expires or a later process of its node reports")
    func end() {
        #expect(first.isHeld(at: 899, lastStart: 50))
        #expect(first.isHeld(at: 899, lastStart: 49))
        #expect(first.isHeld(at: 899, lastStart: nil))
        #expect(!first.isHeld(at: 899, lastStart: 51))
        #expect(!first.isHeld(at: 900, lastStart: 50))
    }

    @Test("Of two commands that replace the same lease, only the first succeeds")
    func race() throws {
        var leader = try Leader(seed: 1, of: .control)
        leader.space = .critical
        _ = try leader.run(.setStopLease(SetStopLease(first, replacing: nil)))
        let late = try leader.run(.setStopLease(SetStopLease(second, replacing: nil)))
        #expect(late.rejection == .changedMeanwhile)
        #expect(try leader.reader.stopLease() == first)
        _ = try leader.run(.setStopLease(SetStopLease(nil, replacing: first)))
        #expect(try leader.reader.stopLease() == nil)
    }
}
