import GatewayCore
package import Homeserver
package import MatrixModel
import Primitives
import Queries

/// The remote administrator who created a link. The link works only while that administrator is
/// still permitted to create it.
package struct LinkCreator: Sendable, Hashable {
    package let userID: UserID
    /// The creator's `Factors.revocationCount`. Recovering the creator's account revokes the link.
    private let revocations: UInt64
    /// The ID of the service token that created the link.
    private let serviceToken: String?

    /// Returns nil for a local command, which has no user.
    init?(_ user: UserID?, serviceToken: String?, in accounts: AccountAdministration) async throws {
        guard let user else { return nil }
        revocations = try await accounts.find(user.raw).factors().revocationCount
        (userID, self.serviceToken) = (user, serviceToken)
    }

    /// Reads the last fields of a link. Returns nil if the link has no creator.
    init?(from reader: inout ByteReader) {
        guard let user: UserID = try? reader.string() else { return nil }
        userID = user
        revocations = (try? reader.varint()) ?? 0
        serviceToken = try? reader.string()
    }

    func encode(into writer: inout ByteWriter) {
        writer.string(userID)
        writer.varint(revocations)
        if let serviceToken { writer.string(serviceToken) }
    }

    /// Returns whether the creator's credentials and service token still permit an action.
    package func isPermitted(
        _ action: AccessAction,
        on user: UserID,
        giving role: Role? = nil,
        in accounts: AccountService
    ) async throws -> Bool {
        let gateway = accounts.gateway
        guard try await gateway.account(userID)?.factors().revocationCount == revocations else {
            return false
        }
        var holder = try await RoleDirectory(gateway).holder(userID).afterReauthentication
        if let serviceToken {
            guard let token = try await gateway.reading.latestAccess().serviceToken(serviceToken),
                try await ServiceTokenVerifier(gateway).state(of: token) != .ended
            else { return false }
            holder = holder.limited(to: token.role)
        }
        let subject = try await RoleDirectory(gateway).holder(user)
        return Access.decide(.remoteCLI(holder), action, on: subject, giving: role).outcome == .yes
    }
}
