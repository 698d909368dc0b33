import HTTPService
import Homeserver
import Identity
import MatrixModel
import Primitives

/// `POST /_matrix/client/v1/login/get_token`
/// <https://spec.matrix.org/v1.15/client-server-api/#post_matrixclientv1loginget_token>
extension Endpoint {
    static let loginToken = Endpoint(.post, "/login/get_token", prefixes: Endpoint.first) { call in
        let account = try await call.confirm(try call.optionalBody())
        return Reply([
            "login_token": .string(try await call.loginToken(for: account)),
            "expires_in_ms": .integer(Int64(loginTokenMilliseconds)),
        ])
    }
}

private let loginTokenMilliseconds: UInt64 = 120_000

extension Call {
    /// A token that logs another device of somebody in, once.
    func loginToken(for person: some Proof) async throws(MatrixError) -> String {
        let token = AccessToken.mint(
            .login,
            partition(of: person.userID),
            secret: gateway.node.random(AccessToken.secretCount)
        )
        let issue = IssueLoginToken(
            userID: person.userID,
            tokenMAC: AccessToken.mac(token, key: gateway.node.tokenKey),
            expiresAt: time.adding(milliseconds: loginTokenMilliseconds)
        )
        try await perform(.issueLoginToken(issue), confirmedBy: person)
        return token
    }
}
