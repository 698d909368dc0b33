import Credentials
package import GatewayCore
import Homeserver
package import MatrixModel
import Primitives

/// Issues single-use login tokens.
extension AccountCall {
    /// The lifetime of a login token.
    package static let loginTokenMilliseconds: UInt64 = 120_000

    /// Issues a single-use token that logs in another device of the user.
    package func loginToken(for proof: some AccountProof) async throws(MatrixError) -> String {
        let token = AccessToken.mint(
            .login,
            partition(of: proof.userID),
            secret: base.makeDerivedSecret()
        )
        let issue = IssueLoginToken(
            userID: proof.userID,
            tokenMAC: AccessToken.mac(token, key: gateway.node.tokenKey),
            expiresAt: time.adding(milliseconds: Self.loginTokenMilliseconds)
        )
        try await perform(.issueLoginToken(issue), confirmedBy: proof)
        return token
    }
}
