import Credentials
import Encryption
import GatewayCore
import HTTPService
import Homeserver
import MatrixModel
import Primitives
import Queries

/// `POST /_matrix/client/v3/user/{userId}/openid/request_token`
/// <https://spec.matrix.org/v1.19/client-server-api/#post_matrixclientv3useruseridopenidrequest_token>
extension Endpoint {
    static let requestOpenIDToken = Endpoint(
        .post,
        "/user/{userId}/openid/request_token",
        by: .userOnly,
        counts: .request,
        options: .returnsSecret
    ) { call in
        let user = try call.ownUser()
        _ = try call.optionalBody()
        let node = call.gateway.node
        let text = OpenIDText.mint(for: user, secret: call.makeDerivedSecret())
        let token = ExpiringName(
            AccessToken.mac(text, key: node.tokenKey),
            until: call.time.adding(milliseconds: UInt64(lifetimeSeconds) * 1_000)
        )
        try await call.performUnlessRevoked(
            .issueOpenIDToken(IssueOpenIDToken(userID: user, token: token))
        )
        return Reply([
            "access_token": .string(text), "token_type": "Bearer",
            "matrix_server_name": .string(call.settings.serverName),
            "expires_in": .integer(lifetimeSeconds),
        ])
    }

    private static var lifetimeSeconds: Int64 { 3_600 }
}

/// `GET /_matrix/federation/v1/openid/userinfo`
/// <https://spec.matrix.org/v1.19/server-server-api/#get_matrixfederationv1openiduserinfo>
extension Endpoint {
    static let getOpenIDUser = Endpoint(
        .get,
        "/openid/userinfo",
        prefixes: ["/_matrix/federation/v1"],
        by: .anyone,
        counts: .request
    ) { call in
        guard let text = call.request.query("access_token") else {
            throw MatrixError.missingParam("access_token")
        }
        let mac = AccessToken.mac(text, key: call.gateway.node.tokenKey)
        guard let user = OpenIDText.user(of: text),
            let account = try await call.latest(user).account(user), !account.isDeactivated,
            account.locks.isEmpty,
            try account.openIDTokens().unexpired(at: call.time).contains(mac),
            try !call.gateway.hasParentEnded(of: text, in: account)
        else { throw MatrixError.unknownToken() }
        return Reply(["sub": .string(user.raw)])
    }
}

/// The format of an OpenID token: `wot_<user>.<secret>`, both in Base64url. The token includes the
/// user ID because its purpose is to identify the user, and the ID locates the account's row.
private enum OpenIDText {
    private static let prefix = "wot_"

    static func mint(for user: UserID, secret: [UInt8]) -> String {
        prefix + Base64.encode(user.utf8, urlSafe: true) + "."
            + Base64.encode(secret, urlSafe: true)
    }

    /// Returns the user that a token claims to belong to.
    static func user(of text: String) -> UserID? {
        guard text.hasPrefix(prefix), let end = text.firstIndex(of: "."),
            let bytes = Base64.decode(text[..<end].utf8.dropFirst(prefix.utf8.count), urlSafe: true)
        else { return nil }
        return String(validating: bytes, as: UTF8.self).flatMap { UserID($0) }
    }
}
