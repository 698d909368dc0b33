import Accounts
import Credentials
import GatewayCore
import Homeserver
import MatrixModel
import Primitives

extension CredentialVerifier where Services == AccountService {
    /// The cookies of My account. The credential is an `AccountOwner`, and a visitor without a
    /// session is anonymous.
    static var browserSession: Self {
        Self(
            secret: { AccountCall($0, $1).cookie("person") },
            verify: { call, accounts in
                do {
                    guard let owner = try await AccountCall(call, accounts).accountOwner() else {
                        return nil
                    }
                    let user = owner.authenticatedUser
                    let role = call.gateway.role(of: user.userID)
                    return user.holder(of: owner, named: "browser", role: role, at: .client)
                } catch PageError.locked {
                    throw MatrixError.locked
                }
            }
        )
    }
}

extension AuthenticatedUser {
    /// Returns this browser session as a caller. Each session has its own rate limit, so a stolen
    /// cookie cannot keep its user from ending the session.
    func holder(
        of credential: any Sendable,
        named kind: String,
        role: Role,
        at listener: Listener
    ) -> CredentialHolder {
        let name = "\(kind) \(authenticatedAt.milliseconds)"
        return CredentialHolder(
            of: credential,
            actingAs: userID,
            roles: [role],
            at: listener,
            queue: "browsers of \(userID)",
            ratePrincipal: "\(name) of \(userID)",
            use: .oneNetwork(name: name)
        )
    }
}
