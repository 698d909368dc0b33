package import Homeserver
package import MatrixModel
import Primitives

/// Reserves the exclusive namespaces of application services. A paused service keeps them.
extension Gateway {
    /// Throws `M_EXCLUSIVE` if a service other than `creator` has reserved a user ID.
    package func checkNotReserved(
        _ user: UserID,
        by creator: IntegrationID? = nil
    ) throws(MatrixError) {
        let isReserved = integrations.all.contains {
            $0.id != creator && $0.appService?.users.isExclusive(user) == true
        }
        guard isReserved, !user.isServerNoticesUser else { return }
        throw .exclusive(
            "This user ID is reserved for an application service. Choose another name."
        )
    }

    /// Throws `M_EXCLUSIVE` if an action would create an ordinary account with a reserved user ID.
    func checkNotReserved(accountOf action: Command.Action) throws(MatrixError) {
        switch action {
        case .createAccount(let new): try checkNotReserved(new.userID)
        case .createExternalAccount(let new): try checkNotReserved(new.userID)
        case .createBotAccount(let new): try checkNotReserved(new.userID)
        default: break
        }
    }
}

extension Call {
    /// Throws `M_EXCLUSIVE` if another service has reserved an alias, or if the caller is a service
    /// and the alias is outside its namespaces.
    package func checkMayManage(_ alias: RoomAlias) throws(MatrixError) {
        if appService?.appService?.aliases.matches(alias) == false {
            throw .exclusive("This alias is not in the application service's namespace")
        }
        let isReserved = gateway.integrations.all.contains {
            $0.id != authenticated?.mac.service
                && $0.appService?.aliases.isExclusive(alias) == true
        }
        if isReserved { throw .exclusive("This alias is reserved for an application service") }
    }
}

extension MatrixError {
    package static func exclusive(_ message: String) -> MatrixError {
        MatrixError(.exclusive, message, status: 400)
    }
}
