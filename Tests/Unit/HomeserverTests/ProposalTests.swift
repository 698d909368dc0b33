import Homeserver
import MatrixModel
import Primitives
import Projections
import TestLiterals
import Testing

/// The golden bytes of the facts, commands and row of agents' proposals.
enum GoldenProposals {
    static let row = ProposalRow(
        id: [7],
        expiresAt: WallTime(milliseconds: 300),
        state: .rejected,
        ciphertext: [8, 9]
    )
    static let rowHex = "0107" + "ac02" + "02" + "020809"

    static let facts = [
        GoldenFact(
            fact: .proposalStored(ProposalStored(userID: "@a:t", slot: 3, row: row)),
            hex: "b201" + "0440613a74" + "03" + rowHex
        ),
        GoldenFact(
            fact: .proposalDecided(ProposalDecided(userID: "@a:t", slot: 3, isApproved: true)),
            hex: "b301" + "0440613a74" + "03" + "01"
        ),
    ]

    static let commands = [
        GoldenCommand(
            action: .storeProposal(StoreProposal(userID: "@a:t", id: [7], content: [8, 9])),
            hex: "b201" + "0440613a74" + "0107" + "020809"
        ),
        GoldenCommand(
            action: .decideProposal(DecideProposal(userID: "@a:t", id: [7], isApproved: true)),
            hex: "b301" + "0440613a74" + "0107" + "01"
        ),
    ]
}

/// Tests the storage and the decision of agents' proposals.
@Suite("Agent proposals")
struct ProposalTests {
    private let user: UserID = "@a:t.example"

    private func store(_ id: UInt8) -> Command.Action {
        .storeProposal(StoreProposal(userID: user, id: [id], content: [1]))
    }

    private func decide(_ id: UInt8, isApproved: Bool) -> Command.Action {
        .decideProposal(DecideProposal(userID: user, id: [id], isApproved: isApproved))
    }

    @Test("Only the first decision about a proposal succeeds", arguments: [false, true])
    func firstDecision(isApproved: Bool) throws {
        var leader = try Leader(withAccount: user)
        #expect(try leader.run(store(1)).facts != nil)
        #expect(try leader.run(decide(1, isApproved: isApproved)).facts != nil)
        #expect(try leader.run(decide(1, isApproved: !isApproved)).rejection?.code == .notFound)
        let states = try leader.reader.proposalSlots(of: user).compactMap(\.row?.state)
        #expect(states == [isApproved ? .approved : .rejected])
    }

    @Test("A new proposal replaces a decided proposal but never a pending one")
    func slots() throws {
        var leader = try Leader(withAccount: user)
        for id in 0..<ProposalRow.slotCount { #expect(try leader.run(store(id)).facts != nil) }
        #expect(try leader.run(store(100)).rejection?.code == .userLimitExceeded)
        #expect(try leader.run(decide(5, isApproved: false)).facts != nil)
        #expect(try leader.run(store(100)).facts != nil)
        #expect(try leader.reader.proposalSlots(of: user)[5].row?.id == [100])
    }

    @Test("An expired proposal cannot be approved")
    func expired() throws {
        var leader = try Leader(withAccount: user)
        var row = GoldenProposals.row
        row.state = .pending
        try leader.record([.proposalStored(ProposalStored(userID: user, slot: 0, row: row))])
        #expect(try leader.run(decide(7, isApproved: true)).rejection?.code == .notFound)
    }
}
