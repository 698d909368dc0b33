package import Credentials
package import GatewayCore
package import HTTPService
package import Homeserver
package import MatrixModel
package import Primitives
import Projections
package import Queries

/// A request together with the account service, for endpoints that verify or change credentials.
///
/// The members in this file forward to `base`. `Call` documents them.
package struct AccountCall: Sendable {
    package let base: Call
    package let accounts: AccountService
    /// The evidence, other than its network, that the request comes from an account's own user.
    package var recognition: Recognition?
    /// The result of `resolvingLoginName`.
    var resolvedName: (name: String, user: UserID)?

    package init(_ base: Call, _ accounts: AccountService) {
        self.base = base
        self.accounts = accounts
    }

    package var gateway: Gateway { base.gateway }
    package var request: HTTPRequest { base.request }
    package var authenticated: Call.Authenticated? { base.authenticated }
    package var settings: GatewaySettings { base.settings }
    package var policies: Policies { base.policies }
    package var time: WallTime { base.time }
    package var session: Session { base.session }
    package var user: UserID { base.user }

    package func path(_ name: String) -> String { base.path(name) }
    package func body() throws(MatrixError) -> JSONView { try base.body() }
    package func optionalBody() throws(MatrixError) -> JSONView { try base.optionalBody() }
    package func partition(of id: some ByteStringRepresentable) -> PartitionID {
        base.partition(of: id)
    }
    package func ownAccount() async throws -> AccountView { try await base.ownAccount() }

    package func admit(_ role: Role?, at listener: Listener = .client) throws(MatrixError) {
        try base.admit(role, at: listener)
    }

    @discardableResult
    package func perform(
        _ action: Command.Action,
        in partition: PartitionID
    ) async throws(MatrixError) -> CommandResult {
        try await base.perform(action, in: partition)
    }

    @discardableResult
    package func perform(
        _ action: Command.Action,
        confirmedBy proof: some AccountProof,
        as id: CommandID? = nil
    ) async throws(MatrixError) -> CommandResult {
        try await base.perform(action, confirmedBy: proof, as: id)
    }
}
