package import Accounts
import GatewayCore
package import HTTPService
import Homeserver
import Identity
package import MatrixModel
import Platform
import Primitives
import Synchronization

/// Takes commands of `warbler` over HTTPS: finds out whose they are, and gives each a thread, since it may block for
/// hours. What somebody may do is decided where all commands come in.
package final class DeskCommands: Sendable {
    /// Runs a command and returns its last line; `progress` takes those before it.
    package typealias Run =
        @Sendable (
            _ request: [UInt8], _ userID: UserID, _ address: String, _ progress: (String) -> Void
        ) -> String

    /// Under way on this node, also where nobody waits for them any more.
    private static let commandsMax = 32
    private static let commandsPerPersonMax = 4
    /// As a line on the local socket.
    private static let requestBytesMax = 1 << 20

    private static let loggedOut = MatrixError(
        .unknownToken,
        "Your login has expired or was revoked. Run `warbler login` again."
    )
    private static let busy = MatrixError(
        .limitExceeded,
        "Too many remote commands are running on this node. Try again when one has finished."
    )

    private let accounts: AccountService
    private var gateway: Gateway { accounts.gateway }
    private let run: Run
    /// Whose they are.
    private let underWay = Mutex<[UserID]>([])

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
                    try start(request, by: try await caller(of: request), responder)
                    return nil
                }
            }
        )
        // Each command names its own action.
        router.add(.post, "/_matrix/client/unstable/warbler/command", for: .login, route)
    }

    private func caller(of request: HTTPRequest) async throws -> UserID {
        let call = Call(anonymous: request, gateway)
        // Who is known guesses no tokens, and is not kept out by neighbours who do.
        guard let token = request.bearerToken,
            accounts.deviceGrant.holder(of: token, now: gateway.time) != nil
        else {
            try call.admit(nil, at: .admin)
            try gateway.limit(.unknownToken, ByteString(request.remoteAddress.network.description))
            throw Self.loggedOut
        }
        // By the login first: one that was stolen uses up nothing of its person's once it has ended.
        try gateway.limit(.other, ByteString("desk login \(token.prefix(20))"))
        let person = try await accounts.deskHolder(of: token)
        // That read has brought the lists up to date, too.
        try call.admit(person?.role, at: .admin)
        guard let person, person.obstacle == nil else { throw Self.loggedOut }
        try gateway.limit(.other, ByteString("desk of \(person.userID)"))
        return person.userID
    }

    private func start(_ request: HTTPRequest, by user: UserID, _ responder: Responder) throws {
        try underWay.withLock { users in
            guard users.count < Self.commandsMax,
                users.count(where: { $0 == user }) < Self.commandsPerPersonMax
            else { throw Self.busy }
            users.append(user)
        }
        let lines = AnswerLines(to: responder, gateway.alarms)
        let thread = OwnThread { [self] in
            let last = run(request.body, user, request.remoteAddress.description) { lines.say($0) }
            underWay.withLock { users in
                if let place = users.firstIndex(of: user) { users.remove(at: place) }
            }
            lines.say(last, isLast: true)
        }
        thread.start()
        thread.detach()
    }
}
