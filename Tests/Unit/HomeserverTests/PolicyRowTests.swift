import Homeserver
import MatrixModel
import Primitives
import Testing

/// Tests the changes and the restore rule of stored policies.
@Suite("Stored policies")
struct PolicyRowTests {
    private func row(_ values: String...) -> PolicyRow {
        PolicyRow("a", isSecurity: true, values: values)
    }

    @Test("A change that was authorized against an outdated value is rejected")
    func conflict() throws {
        var leader = try Leader(seed: 1, of: .control)
        let first = try leader.run(.setPolicy(SetPolicy(row("all"), replacing: row(""))))
        let second = try leader.run(.setPolicy(SetPolicy(row("dm"), replacing: row(""))))
        #expect(first.rejection == nil && second.rejection != nil)
        #expect(try leader.reader.policies() == [row("all")])
    }

    @Test("A restore keeps both values of a security policy, and undoes any other policy")
    func restore() {
        for before in [[], [row("old")]] {
            var changes = RestoredChanges()
            for row in before { changes.restore(.policySet(PolicySet(row))) }
            let rows = [
                row("between"), row("new"), PolicyRow("b", isSecurity: false, values: ["x"]),
            ]
            let later = rows.map { Fact.policySet(PolicySet($0)) }
            changes.recordLater(later, at: LogIndex(5), clock: .zero, of: .control)
            let kept = changes.control.compactMap { ($0.payload as? PolicySet)?.row }
            #expect(kept == [row("new", before.isEmpty ? "" : "old")])
        }
    }
}
