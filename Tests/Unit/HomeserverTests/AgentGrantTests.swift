import Homeserver
import MatrixModel
import Primitives
import Projections
import TestLiterals
import Testing

/// The golden bytes of the fact, commands and row of agents' grants.
enum GoldenAgentGrants {
    private static let id = AgentGrantID(trusted: "g")
    private static let validity = AgentGrantsRow.Validity(
        expiresAt: WallTime(milliseconds: 300),
        passwordVersion: 4,
        timelineNumber: 5
    )
    private static let grantHex = "0167" + "ac02" + "04" + "05" + "020809"

    static let row = AgentGrantsRow([.init(id: id, validity: validity, ciphertext: [8, 9])])
    static let rowHex = "01" + grantHex

    static let fact = GoldenFact(
        fact: .agentGrantsSet(AgentGrantsSet(userID: "@a:t", row: row)),
        hex: "ae01" + "0440613a74" + rowHex
    )

    static let commands = [
        GoldenCommand(
            action: .addAgentGrant(
                AddAgentGrant(userID: "@a:t", id: id, validity: validity, content: [8, 9])
            ),
            hex: "ae01" + "0440613a74" + grantHex
        ),
        GoldenCommand(
            action: .revokeAgentGrant(RevokeAgentGrant(userID: "@a:t", id: id)),
            hex: "af01" + "0440613a74" + "0167"
        ),
    ]
}

/// Tests the storage and the end of agents' grants.
@Suite("Agent grants")
struct AgentGrantTests {
    private let user: UserID = "@a:t.example"

    private func add(_ number: Int, timeline: UInt64 = 1) -> Command.Action {
        let validity = AgentGrantsRow.Validity(
            expiresAt: WallTime(milliseconds: 1 << 60),
            passwordVersion: 0,
            timelineNumber: timeline
        )
        let id = AgentGrantID(random: [UInt8(number)])
        return .addAgentGrant(AddAgentGrant(userID: user, id: id, validity: validity, content: [1]))
    }

    @Test("A revocation removes only its own grant")
    func revocation() throws {
        var leader = try Leader(withAccount: user)
        for number in 1...2 { #expect(try leader.run(add(number)).facts != nil) }
        let revoke = RevokeAgentGrant(userID: user, id: AgentGrantID(random: [1]))
        #expect(try leader.run(.revokeAgentGrant(revoke)).facts != nil)
        #expect(try leader.run(.revokeAgentGrant(revoke)).rejection?.code == .notFound)
        #expect(try leader.reader.agentGrants(of: user).map(\.id.raw) == ["02"])
    }

    @Test("Only grants that have not ended count towards the limit")
    func limit() throws {
        var leader = try Leader(withAccount: user)
        for number in 0..<AgentGrantsRow.grantsMax {
            #expect(try leader.run(add(number)).facts != nil)
        }
        #expect(try leader.run(add(100)).rejection?.code == .userLimitExceeded)
        #expect(try leader.run(add(100, timeline: 2)).facts != nil)
        #expect(try leader.reader.agentGrants(of: user).count == 1)
    }

    @Test("A lock ends all grants and prevents new ones, but a suspension does neither")
    func lock() throws {
        var leader = try Leader(withAccount: user)
        #expect(try leader.run(add(1)).facts != nil)
        _ = try leader.run(
            .lockAccount(LockAccount(userID: user, for: .suspension, isLocked: true))
        )
        #expect(try leader.run(add(2)).facts != nil)
        #expect(try leader.reader.agentGrants(of: user).count == 2)
        let lock = LockAccount(userID: user, for: .byAdministrator, isLocked: true)
        _ = try leader.run(.lockAccount(lock))
        #expect(try leader.run(add(3)).rejection?.code == .forbidden)
        #expect(try leader.reader.agentGrants(of: user).isEmpty)
    }

    @Test("A consent from before a logout of all devices creates no grant")
    func logout() throws {
        var leader = try Leader(withAccount: user)
        _ = try leader.run(.revokeCredentials(RevokeCredentials(userID: user)))
        #expect(try leader.run(add(1)).rejection?.code == .forbidden)
    }
}
