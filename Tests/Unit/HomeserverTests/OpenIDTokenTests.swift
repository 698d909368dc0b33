import Homeserver
import MatrixModel
import Primitives
import TestLiterals
import Testing

/// Tests the per-user limit on OpenID tokens and the deletion of expired tokens.
@Suite("OpenID token rows")
struct OpenIDTokenTests {
    /// The initial time of a `Leader`'s clock, which advances by one second with each command.
    private let start: WallTime = 1_700_000_000_000

    private func issue(_ number: UInt8, of user: UserID, expiresAt: WallTime) -> Command.Action {
        let token = ExpiringName([number], until: expiresAt)
        return .issueOpenIDToken(IssueOpenIDToken(userID: user, token: token))
    }

    @Test("Issuing an OpenID token above the limit evicts the user's oldest token")
    func limit() throws {
        var leader = try Leader(seed: 1)
        let count = UInt8(IssueOpenIDToken.perUserMax)
        for number in 0...count {
            _ = try leader.run(issue(number, of: "@a:t", expiresAt: .distantFuture))
        }
        #expect(try leader.reader.openIDTokens(of: "@a:t").map(\.name) == (1...count).map { [$0] })
    }

    @Test(
        "Expired OpenID tokens are deleted even for users who never request another",
        arguments: ["@a:t", "@z:t"] as [UserID]
    )
    func expired(asking: UserID) throws {
        var leader = try Leader(seed: 1)
        let others: [UserID] = (10..<50).map { "@m\($0):t" }
        for user in others {
            _ = try leader.run(issue(1, of: user, expiresAt: start.adding(milliseconds: 41_500)))
        }
        for user in others { #expect(try leader.reader.openIDTokens(of: user).count == 1) }
        _ = try leader.run(issue(1, of: "@n:t", expiresAt: .distantFuture))
        for number in 0..<4 {
            _ = try leader.run(issue(UInt8(number), of: asking, expiresAt: start))
        }
        for user in others { #expect(try leader.reader.openIDTokens(of: user) == []) }
        #expect(try leader.reader.openIDTokens(of: "@n:t").count == 1)
        #expect(try leader.reader.openIDTokens(of: asking).count == 1)
    }
}
