package import Accounts
import AdminDefinitions
package import AdminProtocol
import GatewayCore
package import HTTPService
import Homeserver
import Identity
import MatrixModel
import Platform
import Primitives
import Synchronization

/// The HTTPS endpoints for remote commands: a streaming endpoint for `warbler`, and the JSON API.
///
/// Both authenticate the caller and run each command on its own thread, because a command can block
/// for hours. `AdminDispatcher` authorizes the command.
package final class RemoteAdminAPI: Sendable {
    /// A function that runs a command and returns its result or its failure.
    package typealias Run = @Sendable (AdminRequest, _ progress: (AdminValue) -> Void) -> AdminReply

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

    /// An authenticated caller.
    private struct Caller: Sendable {
        let userID: UserID
        let address: IPAddress
        let credential: Credential

        enum Credential: Sendable {
            case login(String)
            case serviceToken(AdminCaller.ServiceToken)
        }

        var token: AdminCaller.ServiceToken? {
            if case .serviceToken(let token) = credential { token } else { nil }
        }

        /// A user's tokens have their own slots, so they cannot keep the user from revoking them.
        var slot: ByteString { ByteString(token == nil ? userID.raw : "tokens of \(userID)") }
    }

    private let accounts: AccountService
    private var gateway: Gateway { accounts.gateway }
    private let run: Run
    /// The slot of each running command.
    private let inFlight = Mutex<[ByteString]>([])

    package init(_ accounts: AccountService, run: @escaping Run) {
        self.accounts = accounts
        self.run = run
    }

    package func add(to router: inout Router<HTTPRoute>) {
        let streaming = route { [self] in try await stream($0, to: $1) }
        let json = route { [self] in try await respond(to: $0, $1) }
        let description = route { [gateway] request, responder in
            try Call(anonymous: request, gateway).admit(nil, at: .admin)
            try gateway.limit(.other, ByteString(request.remoteAddress.network.description))
            responder.respond(HTTPResponse(json: OpenAPIDocument.bytes))
        }
        // The routes need only a login, because each command has its own permission.
        router.add(.post, "/_matrix/client/unstable/warbler/command", for: .login, streaming)
        router.add(.post, JSONAPI.prefix + "{command}", for: .login, json)
        router.add(.get, JSONAPI.prefix + "openapi.json", for: .discover, description)
    }

    private func route(
        _ handle: @escaping @Sendable (HTTPRequest, Responder) async throws -> Void
    ) -> HTTPRoute {
        HTTPRoute(
            bodyBytesMax: Self.requestBytesMax,
            handle: { [gateway] request, responder in
                let network = ByteString(request.remoteAddress.network.description)
                gateway.run(request.template, responder, for: network) {
                    try await handle(request, responder)
                    return nil
                }
            }
        )
    }

    /// Serves `warbler`, which receives progress lines and then the result.
    private func stream(_ request: HTTPRequest, to responder: Responder) async throws {
        let caller = try await loggedInCaller(of: request)
        responder.setAccount(caller.userID.raw)
        guard let command = try? AdminRequest(line: request.body) else {
            let failure = AdminFailure.badArgument("The request is not a valid admin command.")
            return AdminResponseStream(to: responder, gateway.timers)
                .send(AdminReply.failure(failure).line, isLast: true)
        }
        try reserveSlot(for: caller)
        let lines = AdminResponseStream(to: responder, gateway.timers)
        start(command, by: caller) {
            lines.send(AdminReply.progress($0).line)
        } finish: {
            lines.send($0.line, isLast: true)
        }
    }

    /// Serves the JSON API, which accepts service tokens and the tokens of remote CLI logins.
    private func respond(to request: HTTPRequest, _ responder: Responder) async throws {
        let login = request.bearerToken.flatMap {
            accounts.deviceGrant.holder(of: $0, now: gateway.time)
        }
        let caller =
            login == nil
            ? try await serviceCaller(of: request) : try await loggedInCaller(of: request)
        responder.setAccount(caller.userID.raw)
        let name = Call(anonymous: request, gateway).path("command")
        let command: AdminRequest
        do throws(AdminFailure) {
            command = try JSONAPI.request(name, body: request.body)
        } catch { return responder.respond(JSONAPI.response(to: name, .failure(error))) }
        try reserveSlot(for: caller)
        start(command, by: caller) { _ in
        } finish: {
            responder.respond(JSONAPI.response(to: name, $0))
        }
    }

    private func loggedInCaller(of request: HTTPRequest) async throws -> Caller {
        Caller(
            userID: try await accounts.cliUser(of: request).userID,
            address: request.remoteAddress,
            credential: .login(request.bearerToken ?? "")
        )
    }

    private func serviceCaller(of request: HTTPRequest) async throws -> Caller {
        let token = try await gateway.serviceToken(of: request)
        return Caller(
            userID: token.creator,
            address: request.remoteAddress,
            credential: .serviceToken(.init(id: token.id, name: token.name, role: token.role.name))
        )
    }

    private func reserveSlot(for caller: Caller) throws {
        try inFlight.withLock { slots in
            guard slots.count < Self.commandsMax,
                slots.count(where: { $0 == caller.slot }) < Self.commandsPerUserMax
            else { throw Self.busy }
            slots.append(caller.slot)
        }
    }

    /// Runs a command on a new thread, and releases the caller's slot before it calls `finish`.
    private func start(
        _ command: AdminRequest,
        by caller: Caller,
        progress: @escaping @Sendable (AdminValue) -> Void,
        finish: @escaping @Sendable (AdminReply) -> Void
    ) {
        let thread = DedicatedThread { [self] in
            var command = command
            command.caller = .remote(
                userID: caller.userID.raw,
                address: caller.address.description,
                token: caller.token
            )
            var reply = run(command, progress)
            // A token that was created just after a recovery of the account would outlast the
            // recovery. Its secret is therefore returned only to a login that is still valid.
            if command.matches(\.tokenCreate), case .result = reply, !isStillLoggedIn(caller) {
                reply = .failure(.denied("Your login has ended. Run `warbler login` again."))
            }
            inFlight.withLock { slots in
                if let index = slots.firstIndex(of: caller.slot) { slots.remove(at: index) }
            }
            finish(reply)
        }
        thread.start()
        thread.detach()
    }

    private func isStillLoggedIn(_ caller: Caller) -> Bool {
        guard case .login(let token) = caller.credential else { return false }
        let holder = try? gateway.waiting { [accounts] in
            try await accounts.cliLoginHolder(of: token)
        }
        return holder != nil
    }
}
