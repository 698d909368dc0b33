import Homeserver
import MatrixModel
import Primitives
import TestLiterals
import Testing

@Suite("Who joins the cluster")
struct JoinTokenTests {
    /// Where the clock of a `Leader` begins; each command takes it on by a second.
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
        .admitNode(AdmitNode(tokenHash: [hash], key: [key], address: "h:\(key)"))
    }

    /// Decides, and records what follows.
    private func run(_ leader: inout Leader, _ action: Command.Action) throws -> Bool {
        try leader.run(action).facts != nil
    }

    @Test("A token lets one machine in, which may ask again")
    func once() throws {
        var leader = try Leader(seed: 1, of: .control)
        #expect(try run(&leader, add("b", 1)))
        #expect(try run(&leader, add("c", 2)))
        #expect(try run(&leader, admit(2, 7)))
        #expect(try leader.reader.node(NodeID(2))?.description.name == "c")
        #expect(try leader.reader.node(NodeID(2))?.description.key == [7])
        // It did not hear the answer.
        #expect(try run(&leader, admit(2, 7)))
        #expect(try leader.reader.nodes().map(\.id) == [NodeID(2)])
        #expect(try !run(&leader, admit(2, 8)), "another machine with the same line")
        #expect(try run(&leader, admit(1, 8)))
        #expect(try leader.reader.node(NodeID(3))?.description.name == "b")
        #expect(try leader.reader.nodes().count == 2)
    }

    @Test("Nobody comes in with a token that is made up, expired or revoked")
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

    @Test("A node that was removed comes back under another number only")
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

    @Test("Who is called by a number is not taken for the node that has it")
    func names() {
        // Names of digits alone are from before they were refused.
        let nodes = [(NodeID(1), "a"), (NodeID(2), "1"), (NodeID(3), "2"), (NodeID(4), "d")]
            .map { (id: $0.0, name: $0.1) }
        #expect(NodeName.find("2", among: nodes) == NodeID(3))
        #expect(NodeName.find("4", among: nodes) == NodeID(4))
        #expect(NodeName.find("d", among: nodes) == NodeID(4))
        #expect(NodeName.find("5", among: nodes) == nil)
    }

    @Test("A name is one that people can type, and expired tokens make room")
    func limits() throws {
        var leader = try Leader(seed: 1, of: .control)
        for name in ["", "B", "a b", "ä", String(repeating: "a", count: 64), "2"] {
            #expect(try !run(&leader, add(name, 1)))
        }
        for number in 0..<SetJoinToken.openMax {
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
        #expect(try leader.reader.joinTokens().count == SetJoinToken.openMax)
    }
}
