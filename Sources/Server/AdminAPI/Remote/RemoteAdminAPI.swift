package import Accounts
import GatewayCore
package import HTTPService
import Homeserver
import Identity
package import MatrixModel
import Platform
import Primitives
import Synchronization

/// The HTTPS endpoint for remote `warbler` commands.
///
/// It authenticates the caller and runs each command on its own thread, because a command can block
/// for hours. `AdminDispatcher` authorizes the command.
package final class RemoteAdminAPI: Sendable {
    /// A function that runs a command and returns the last line of its response. It passes the
    /// earlier lines to `progress`.
    package typealias Run =
        @Sendable (
            _ request: [UInt8], _ userID: UserID, _ address: String, _ progress: (String) -> Void
        ) -> String

    /// The maximum number of running commands on this node, including those whose client has
    /// disconnected.
    private static let commandsMax = 32
    private static let commandsPerUserMax = 4
    /// The maximum size of a request, which corresponds to one line on the local socket.
    private static let requestBytesMax = 1 << 20

    private static let busy = MatrixError(
        .limitExceeded,
        "Too many remote commands are running on this node. Try again when one has finished."
    )

    private let accounts: AccountService
    private var gateway: Gateway { accounts.gateway }
    private let run: Run
    /// The user of each running command.
    private let inFlight = Mutex<[UserID]>([])

    package init(_ accounts: AccountService, run: @escaping Run) {
        self.accounts = accounts
        self.run = run
    }

    package func add(to router: inout Router<HTTPRoute>) {
        let route = HTTPRoute(
            bodyBytesMax: Self.requestBytesMax,
            handle: { [self] request, responder in
                gateway.run(
                    request.template,
                    responder,
                    for: ByteString(request.remoteAddress.network.description)
                ) { [self] in
                    let caller = try await accounts.cliUser(of: request)
                    try start(request, by: caller.userID, responder)
                    return nil
                }
            }
        )
        // The route needs only a login, because each command has its own permission.
        router.add(.post, "/_matrix/client/unstable/warbler/command", for: .login, route)
    }

    private func start(_ request: HTTPRequest, by user: UserID, _ responder: Responder) throws {
        try inFlight.withLock { users in
            guard users.count < Self.commandsMax,
                users.count(where: { $0 == user }) < Self.commandsPerUserMax
            else { throw Self.busy }
            users.append(user)
        }
        let lines = AdminResponseStream(to: responder, gateway.timers)
        let thread = DedicatedThread { [self] in
            let last = run(request.body, user, request.remoteAddress.description) { lines.send($0) }
            inFlight.withLock { users in
                if let index = users.firstIndex(of: user) { users.remove(at: index) }
            }
            lines.send(last, isLast: true)
        }
        thread.start()
        thread.detach()
    }
}
