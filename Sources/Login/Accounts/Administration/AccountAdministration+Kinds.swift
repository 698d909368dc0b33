import Configuration
import GatewayCore
package import Homeserver
import MatrixModel
import Primitives
import Queries

/// The rules for the kinds that administrators give to accounts.
extension AccountAdministration {
    /// Validates the requested kind of a new account, or returns the default.
    package func initialKind(_ requested: AccountKind?, role: Role) throws -> AccountKind {
        if let requested {
            try checkKind(requested, replacing: nil, role: role)
            return requested
        }
        return role == .bot ? .other : .staff
    }

    /// Throws unless an account with this role may receive a kind.
    func checkKind(_ kind: AccountKind, replacing current: AccountKind?, role: Role) throws {
        guard let end = kind.expiresAt else { return }
        guard !role.isPrivileged else { throw MatrixError.externalAdministrator }
        guard end > gateway.time else {
            throw MatrixError.invalidParam(
                "The expiry date must be in the future. To end access now, run `warbler user lock`."
            )
        }
        let settings = gateway.settings
        let isPublic =
            settings.registration == .open || settings.server.directoryWithoutLogin
            || settings.server.publicProfiles
        guard isPublic, current?.isExternal != true else { return }
        throw MatrixError.invalidParam(
            "Cannot restrict an external account while every visitor can find users or rooms. Turn "
                + "off open `server.registration`, `server.public_room_directory` and "
                + "`server.public_profiles`."
        )
    }
}

extension MatrixError {
    static let externalAdministrator = invalidParam(
        "An external account cannot have an administrative role. Change its kind or its role first."
    )
}
