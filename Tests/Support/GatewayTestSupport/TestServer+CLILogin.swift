import Accounts
import Credentials
import Encryption
import GatewayCore
import Homeserver
import MatrixModel
import Primitives
import Projections
import Queries
import Testing

extension TestUser {
    /// Returns the same user with the token of a remote CLI login.
    package func withCLILogin() async throws -> TestUser {
        let (gateway, user) = (server.gateway, UserID(trusted: id))
        let version = try #require(try await gateway.account(user)).passwordVersion
        let tenure = try await RoleDirectory(gateway).holder(user).row.roleGeneration
        let end = gateway.time.adding(milliseconds: DeviceGrant.loginLifetime)
        let token = server.accounts.deviceGrant.token(
            for: .init(userID: user, passwordVersion: version, tenure: tenure),
            until: end,
            nonce: gateway.node.random(Cipher.nonceCount)
        )
        let command = OpenCLILogin(
            hexadecimal(gateway.node.random(4)),
            DeviceCodeApproval(userID: user, passwordVersion: version, expiresAt: end),
            login: ExpiringName(AccessToken.mac(token, key: gateway.node.tokenKey), until: end)
        )
        _ = try await gateway.perform(
            .openCLILogin(command),
            in: gateway.node.partition(of: user)
        )
        return TestUser(server: server, id: id, token: token)
    }
}
