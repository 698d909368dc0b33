import Primitives
import Raft
import Testing

/// Tests that replay the etcd-io/raft data on commit indexes and vote outcomes. Only the last line
/// of an output is the result; the chart above it is ignored.
@Suite(
    "Quorum data of etcd-io/raft",
    .enabled(if: ConformanceData.isPresent, ConformanceData.missing)
)
struct QuorumDataTests {
    @Test(
        "Every quorum case has the same result as in etcd-io/raft",
        arguments: ConformanceData.files(in: "quorum/testdata")
    )
    func replay(file: String) throws {
        for data in try ConformanceData.load(file, in: "quorum/testdata") {
            let actual = Self.result(data)
            let expected = data.expected.split(separator: "\n").last.map(String.init) ?? ""
            // The empty quorum commits everything, and its chart is on the same line as the result.
            #expect(expected.hasSuffix(actual), "\(file):\(data.line)")
            #expect(actual == expected || expected.hasPrefix("<"), "\(file):\(data.line)")
        }
    }

    @Test("All 127 quorum cases are present")
    func completeness() throws {
        let counts = try ConformanceData.files(in: "quorum/testdata").map {
            try ConformanceData.load($0, in: "quorum/testdata").count
        }
        #expect(counts.count == 4 && counts.reduce(0, +) == 127)
    }

    private static func result(_ data: DataCase) -> String {
        func ids(_ key: String) -> [ReplicaID] {
            Array(Set(data.values(key).compactMap { UInt64($0).map { ReplicaID($0) } })).sorted()
        }
        let joint = JointQuorum(incoming: ids("cfg"), outgoing: ids("cfgj"))
        let flipped = JointQuorum(incoming: ids("cfgj"), outgoing: ids("cfg"))
        // The inputs are listed in the order in which the voters first appear.
        var named: [ReplicaID] = []
        for text in data.values("cfg") + data.values("cfgj") {
            if let id = UInt64(text).map({ ReplicaID($0) }), !named.contains(id) {
                named.append(id)
            }
        }
        let inputs = data.values(data.command == "vote" ? "votes" : "idx")
        let given = Dictionary(uniqueKeysWithValues: zip(named, inputs))
        if data.command == "committed" {
            func index(_ id: ReplicaID) -> LogIndex {
                LogIndex(given[id].flatMap { UInt64($0) } ?? 0)
            }
            let result = joint.committed(index)
            guard result == flipped.committed(index) else { return "not symmetric" }
            return result.map { "\($0)" } ?? "∞"
        }
        func vote(_ id: ReplicaID) -> Bool? {
            switch given[id] {
            case "y": true
            case "n": false
            default: nil
            }
        }
        let result = joint.outcome(vote)
        guard result == flipped.outcome(vote) else { return "not symmetric" }
        switch result {
        case .pending: return "VotePending"
        case .won: return "VoteWon"
        case .lost: return "VoteLost"
        }
    }
}
