package import Homeserver
package import MatrixModel
import Primitives
import Projections
import Queries

/// Creates the accounts of application services, whose names follow the historical grammar.
extension Gateway {
    /// Returns the user ID for a name that a service has chosen.
    ///
    /// - Throws: `M_INVALID_USERNAME`, or `M_EXCLUSIVE` for a name that the server itself uses.
    package func bridgedUserID(_ localpart: String) throws(MatrixError) -> UserID {
        let server = ServerName(trusted: settings.serverName)
        guard let user = UserID(historical: localpart, on: server) else {
            throw MatrixError(
                .invalidUsername,
                "The user names of an application service, including sender_localpart, may contain "
                    + "only ASCII characters other than spaces, colons and control characters. A "
                    + "user ID has at most \(identifierBytesMax) bytes."
            )
        }
        guard user.lowercased != UserID.serverNoticesUser(of: server).lowercased,
            user.serviceTokenRole == nil
        else { throw .exclusive("\(user) is reserved for the server. Choose another name.") }
        return user
    }

    /// Creates an account for a service. An interrupted call can be repeated.
    package func createBridgedAccount(_ user: UserID, for service: IntegrationID) async throws {
        try await checkNotReserved(user, by: service)
        if case let name = user.lowercased, name != user {
            // The reservation would also take the lower-case name from another service.
            try await checkNotReserved(name, by: service)
            let reservation = ReserveSpelling(userID: user)
            _ = try await perform(
                .reserveSpelling(reservation),
                in: node.map.hashPartition(of: name)
            )
        }
        let creation = CreateBridgedAccount(userID: user)
        _ = try await perform(.createBridgedAccount(creation), in: placeServiceAccount(user))
    }

    /// Gives a service the account that replaces one of its lost accounts, and returns whether it did.
    ///
    /// No ordinary account can have the name of the first sender or a name in an exclusive namespace,
    /// so the lost account was the service's. Any other name can have been a user's.
    package func adoptLostAccount(_ user: UserID, for service: Integration) async throws -> Bool {
        let isOwn =
            user == service.row.account || service.appService?.users.isExclusive(user) == true
        guard isOwn, try await account(user)?.replacesLostAccount == true else {
            return false
        }
        do throws(MatrixError) {
            let adoption = AdoptLostAccount(userID: user)
            _ = try await perform(.adoptLostAccount(adoption), in: node.partition(of: user))
        } catch {
            // A concurrent request has adopted the account.
            guard error.code == .userInUse else { throw error }
            return false
        }
        return true
    }

    /// Like `ReadView.spelling(of:)`, after a read barrier.
    package func spelling(of name: UserID) async throws(MatrixError) -> UserID {
        do { return try await reading.latest([name]).spelling(of: name) } catch {
            throw matrixError(of: error, "accounts")
        }
    }
}
