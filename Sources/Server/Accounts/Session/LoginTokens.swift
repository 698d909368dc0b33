package import GatewayCore
import Homeserver
import Identity
package import MatrixModel
import Primitives

extension AccountCall {
    /// The lifetime of a login token.
    package static let loginTokenMilliseconds: UInt64 = 120_000

    /// A token that logs another device of somebody in, once.
    package func loginToken(for person: some Proof) async throws(MatrixError) -> String {
        let token = AccessToken.mint(
            .login,
            partition(of: person.userID),
            secret: gateway.node.random(AccessToken.secretCount)
        )
        let issue = IssueLoginToken(
            userID: person.userID,
            tokenMAC: AccessToken.mac(token, key: gateway.node.tokenKey),
            expiresAt: time.adding(milliseconds: Self.loginTokenMilliseconds)
        )
        try await perform(.issueLoginToken(issue), confirmedBy: person)
        return token
    }
}
