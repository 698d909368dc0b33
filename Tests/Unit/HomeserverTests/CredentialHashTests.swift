import Homeserver
import MatrixModel
import Primitives
import TestLiterals
import Testing

/// The golden bytes of the fact and the command that store the hashes of credentials.
enum GoldenCredentialHashes {
    static let hash = ExpiringName([8, 9], until: 300)

    static let facts = [
        GoldenFact(
            fact: .credentialHashesSet(
                CredentialHashesSet(.accountLink, of: "@a:t", hashes: [hash])
            ),
            hex: "da01" + "0440613a74" + "05" + "01020809ac02"
        )
    ]

    static let commands = [
        GoldenCommand(
            action: .recordCredential(RecordCredential(.accountLink, of: "@a:t", hash: hash)),
            hex: "da01" + "0440613a74" + "05" + "020809ac02"
        )
    ]
}

/// Tests which hashes of credentials an account keeps.
@Suite("Credential hashes")
struct CredentialHashTests {
    private static let end = WallTime(milliseconds: 1 << 60)
    private let user: UserID = "@a:t.example"

    private func record(
        _ kind: CredentialKind,
        _ number: Int,
        until end: WallTime = Self.end
    ) -> Command.Action {
        let hash = ExpiringName([UInt8(number)], until: end)
        return .recordCredential(RecordCredential(kind, of: user, hash: hash))
    }

    private func stored(_ kind: CredentialKind, by leader: Leader) throws -> [Int] {
        try leader.reader.credentialHashes(kind, of: user).map { Int($0.name[0]) }
    }

    @Test("A new hash displaces only expired hashes and the oldest hash of its own kind")
    func limit() throws {
        var leader = try Leader(withAccount: user)
        _ = try leader.run(record(.browserSession, 1, until: .zero))
        _ = try leader.run(record(.browserSession, 2))
        for number in 0...RecordCredential.perKindMax {
            _ = try leader.run(record(.loginForm, number))
        }
        #expect(try stored(.browserSession, by: leader) == [2])
        #expect(try stored(.loginForm, by: leader) == Array(1...RecordCredential.perKindMax))
    }

    @Test("The tokens of ended grants do not displace the token of an older grant")
    func agentTokens() throws {
        var leader = try Leader(withAccount: user)
        let grant = AddAgentGrant(
            userID: user,
            id: AgentGrantID(random: [1]),
            validity: .init(expiresAt: Self.end, passwordVersion: 0, timelineNumber: 1),
            content: [1]
        )
        _ = try leader.run(.addAgentGrant(grant))
        for number in 0...RecordCredential.perKindMax {
            let end = Self.end.adding(milliseconds: UInt64(number))
            _ = try leader.run(record(.agentToken, number, until: end))
        }
        #expect(try stored(.agentToken, by: leader) == [0, RecordCredential.perKindMax])
    }

    @Test("A deactivation deletes the hashes and prevents new ones")
    func deactivation() throws {
        var leader = try Leader(withAccount: user)
        _ = try leader.run(record(.accountLink, 1))
        try leader.record([.accountDeactivated(AccountDeactivated(userID: user, erased: true))])
        #expect(try leader.run(record(.accountLink, 2)).rejection?.code == .userDeactivated)
        #expect(try stored(.accountLink, by: leader).isEmpty)
    }
}
