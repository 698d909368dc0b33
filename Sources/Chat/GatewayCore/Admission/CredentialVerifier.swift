package import Homeserver
package import MatrixModel
package import Primitives

/// The verification of one kind of credential that is not a Matrix token.
///
/// A verifier only identifies the caller. Admission applies the locks, IP rules and limits, and
/// runs the verifier again before a long request takes effect.
package struct CredentialVerifier<Services: Sendable>: Sendable {
    let secret: @Sendable (Call, Services) -> String?
    let verify: @Sendable (Call, Services) async throws -> CredentialHolder?

    /// Creates a verifier.
    ///
    /// - Parameter secret: Returns the unverified credential of a request, if it has one.
    /// - Parameter verify: Returns the holder of a valid credential. Otherwise it throws, or
    ///   returns nil to let the handler serve an anonymous caller. It must not charge any user.
    package init(
        secret: @escaping @Sendable (Call, Services) -> String?,
        verify: @escaping @Sendable (Call, Services) async throws -> CredentialHolder?
    ) {
        self.secret = secret
        self.verify = verify
    }

    func bound(to services: Services) -> CredentialVerifier<Void> {
        CredentialVerifier<Void>(
            secret: { call, _ in secret(call, services) },
            verify: { call, _ in try await verify(call, services) }
        )
    }
}

/// The caller who has presented a valid credential that is not a Matrix token.
package final class CredentialHolder: Sendable {
    /// The number of networks from which a credential is normally used at one time.
    package enum Use: Sendable {
        /// Use from two networks indicates theft. `name` is not secret, and distinguishes the
        /// credential from the user's others.
        case oneNetwork(name: String)
        case manyNetworks
    }

    let credential: any Sendable
    let userID: UserID
    let roles: [Role]
    let listener: Listener
    let queue: ByteString
    let ratePrincipal: ByteString
    let use: Use
    let restrictionError: MatrixError?

    /// Creates the holder of `credential`, which the handler obtains from `Call.credential`.
    ///
    /// - Parameters:
    ///   - userID: The account whose locks apply and whose activity is measured.
    ///   - roles: The roles whose IP rules apply at `listener`.
    ///   - queue: The name of the fair queue. A user must not be able to obtain many queues.
    ///   - ratePrincipal: The principal of the rate limits, if it is narrower than `queue`.
    ///   - restrictionError: The error for a locked or suspended account, in place of the errors
    ///     that Matrix clients expect.
    package init(
        of credential: any Sendable,
        actingAs userID: UserID,
        roles: [Role],
        at listener: Listener,
        queue: ByteString,
        ratePrincipal: ByteString? = nil,
        use: Use,
        restrictionError: MatrixError? = nil
    ) {
        self.credential = credential
        self.userID = userID
        self.roles = roles
        self.listener = listener
        self.queue = queue
        self.ratePrincipal = ratePrincipal ?? queue
        self.use = use
        self.restrictionError = restrictionError
    }
}

extension Call {
    /// Returns the credential that admission has verified. Throws if the caller has none of this
    /// type.
    package func credential<Value>(_ type: Value.Type) throws(MatrixError) -> Value {
        guard let credential = holder?.credential as? Value else { throw .missingToken }
        return credential
    }
}
