import Homeserver
import MatrixModel
import Primitives
import TestLiterals
import Testing

/// Tests the validation, expiry and revocation of join tokens, and the nodes that they admit.
@Suite("Join tokens")
struct JoinTokenTests {
    /// The initial time of a `Leader`'s clock, which advances by one second with each command.
    private let start: WallTime = 1_700_000_000_000

    private func add(
        _ name: String,
        _ hash: UInt8,
        until expiresAt: WallTime = 1_700_086_400_000
    ) -> Command.Action {
        .setJoinToken(
            SetJoinToken(name: name, token: JoinToken(hash: [hash], expiresAt: expiresAt))
        )
    }

    private func admit(_ hash: UInt8, _ key: UInt8) -> Command.Action {
        .admitNode(
            AdmitNode(
                tokenHash: [hash],
                key: [key],
                address: "h:\(key)",
                levels: .lowest ... .lowest
            )
        )
    }

    /// Runs a command and returns whether it produced a log entry.
    private func run(_ leader: inout Leader, _ action: Command.Action) throws -> Bool {
        try leader.run(action).facts != nil
    }

    @Test("A join token admits one node, which may retry its request")
    func once() throws {
        var leader = try Leader(seed: 1, of: .control)
        #expect(try run(&leader, add("b", 1)))
        #expect(try run(&leader, add("c", 2)))
        #expect(try run(&leader, admit(2, 7)))
        #expect(try leader.reader.node(NodeID(2))?.description.name == "c")
        #expect(try leader.reader.node(NodeID(2))?.description.key == [7])
        // The node did not receive the response and retries.
        #expect(try run(&leader, admit(2, 7)))
        #expect(try leader.reader.nodes().map(\.id) == [NodeID(2)])
        #expect(try !run(&leader, admit(2, 8)), "another machine with the same line")
        #expect(try run(&leader, admit(1, 8)))
        #expect(try leader.reader.node(NodeID(3))?.description.name == "b")
        #expect(try leader.reader.nodes().count == 2)
    }

    @Test("An unknown, expired or revoked join token admits no node")
    func refused() throws {
        var leader = try Leader(seed: 1, of: .control)
        #expect(try !run(&leader, admit(1, 7)))
        #expect(try run(&leader, add("b", 1, until: start.adding(milliseconds: 2_500))))
        #expect(try !run(&leader, admit(1, 7)))
        #expect(try run(&leader, add("b", 2)))
        #expect(try run(&leader, .setJoinToken(SetJoinToken(name: "b", token: nil))))
        #expect(try !run(&leader, admit(2, 7)))
        #expect(try !run(&leader, .setJoinToken(SetJoinToken(name: "b", token: nil))))
        #expect(try leader.reader.nodes().isEmpty)
    }

    @Test("A removed node can rejoin only with a new node ID")
    func removed() throws {
        var leader = try Leader(seed: 1, of: .control)
        #expect(try run(&leader, add("b", 1)))
        #expect(try run(&leader, admit(1, 7)))
        #expect(try !run(&leader, add("b", 2)), "the name is taken")
        #expect(try run(&leader, add("c", 3)))
        #expect(try run(&leader, .changeNode(ChangeNode(NodeID(2), .remove))))
        #expect(try !run(&leader, admit(1, 7)))
        #expect(try !run(&leader, admit(3, 8)), "it may have known the other lines")
        #expect(try run(&leader, add("b", 2)))
        #expect(try run(&leader, admit(2, 7)))
        #expect(try leader.reader.node(NodeID(3))?.description.name == "b")
    }

    @Test("A numeric node name takes precedence over the node ID with the same number")
    func names() {
        // Names that consist only of digits were created before such names were rejected.
        let nodes = [(NodeID(1), "a"), (NodeID(2), "1"), (NodeID(3), "2"), (NodeID(4), "d")]
            .map { (id: $0.0, name: $0.1) }
        #expect(NodeName.find("2", among: nodes) == NodeID(3))
        #expect(NodeName.find("4", among: nodes) == NodeID(4))
        #expect(NodeName.find("d", among: nodes) == NodeID(4))
        #expect(NodeName.find("5", among: nodes) == nil)
    }

    @Test("Join tokens need a valid node name, and expired tokens do not count towards the limit")
    func limits() throws {
        var leader = try Leader(seed: 1, of: .control)
        for name in ["", "B", "a b", "ä", String(repeating: "a", count: 64), "2"] {
            #expect(try !run(&leader, add(name, 1)))
        }
        for number in 0..<SetJoinToken.unusedMax {
            let end = start.adding(milliseconds: number == 0 ? 120_000 : 900_000)
            #expect(try run(&leader, add("n\(number)", UInt8(number), until: end)))
        }
        #expect(try !run(&leader, add("m", 200)))
        #expect(
            try !run(&leader, add("n5", 201, until: start.adding(milliseconds: 3 * 86_400_000))),
            "for too long"
        )
        #expect(try run(&leader, add("n5", 201)), "in the place of the last one")
        while try !run(&leader, add("m", 200)) {}
        #expect(try leader.reader.joinTokens().count == SetJoinToken.unusedMax)
    }
}
