import GatewayCore
package import Homeserver
package import MatrixModel
import Queries

extension AccountService {
    /// Returns the current role of the administrator who created a link. Returns nil if the
    /// administrator's credentials or service token have been revoked since.
    package func linkCreator(
        _ creator: UserID,
        revocations: UInt64,
        serviceToken: String?
    ) async throws -> RoleHolder? {
        guard try await gateway.account(creator)?.factors().revocationCount == revocations else {
            return nil
        }
        let holder = try await RoleDirectory(gateway).holder(creator).afterReauthentication
        guard let serviceToken else { return holder }
        guard let token = try await gateway.reading.latestAccess().serviceToken(serviceToken),
            try await ServiceTokenVerifier(gateway).state(of: token) != .ended
        else { return nil }
        return holder.limited(to: token.role)
    }
}
