import Configuration
package import Accounts
package import AdminAPI
import AdminProtocol
import GatewayCore
package import HTTPService
import Homeserver
import Localization
import MatrixModel
import Platform
import Primitives
import Synchronization
import WebUI

/// The HTTP endpoint of the admin console.
///
/// It renders each response on a thread of its own, because
/// admin commands block. `AdminDispatcher` authorizes and audits the commands.
package final class ConsoleServer: Sendable {
    /// The maximum number of requests that run on this node, including abandoned ones.
    private static let requestsMax = 64
    private static let requestsPerUserMax = 12
    private static let formBytesMax = 16 << 10
    static let templates = ["/console", "/console/{page...}"]

    private static let busy = MatrixError(
        .limitExceeded,
        "Too many console requests are running on this node. Try again when one has finished."
    )

    private let accounts: AccountService
    private let dispatcher: AdminDispatcher
    private let lacksQuorum: @Sendable () -> Bool
    private var gateway: Gateway { accounts.gateway }
    /// The user of each running request.
    private let inFlight = Mutex<[UserID]>([])

    package init(
        _ accounts: AccountService,
        _ dispatcher: AdminDispatcher,
        lacksQuorum: @escaping @Sendable () -> Bool
    ) {
        self.accounts = accounts
        self.dispatcher = dispatcher
        self.lacksQuorum = lacksQuorum
    }

    /// Adds the routes. They need only a login, because each command has its own permission.
    package func add(to router: inout Router<HTTPRoute>) {
        let session = CredentialVerifier<AccountService>(
            secret: { AccountCall($0, $1).cookie("person") },
            verify: { [lacksQuorum] call, accounts in
                guard call.settings.oauth != nil, !lacksQuorum() else { return nil }
                return try await AccountCall(call, accounts).consoleUser()
            }
        )
        let work = EndpointWork<AccountService>.deferred { [self] call, responder, accounts in
            try await respond(to: AccountCall(call, accounts), responder)
        } refuse: { [self] call, error, accounts in
            response(to: error, of: AccountCall(call, accounts))
        }
        let endpoints = [HTTPMethod.get, .post].map {
            ServiceEndpoint(
                $0,
                "",
                prefixes: Self.templates,
                byHolderOf: session,
                from: .admin,
                counts: .request,
                body: .afterAdmission(CommandRule.requestBytesMax),
                work: work
            )
        }
        EndpointTable([(.login, endpoints)]).add(to: &router, gateway: gateway, services: accounts)
    }

    /// Returns the response, or nil if a thread has taken over the request.
    private func respond(to call: AccountCall, _ responder: Responder) async throws -> HTTPResponse?
    {
        guard call.settings.oauth != nil else { return call.response(.disabled) }
        // Sessions cannot be verified now, so every visitor receives the same text.
        guard !lacksQuorum() else { return call.response(.noQuorum) }
        let path = call.request.path.split(separator: "/").dropFirst().joined(separator: "/")
        let holder = try? call.base.credential(RoleHolder.self)
        let uploadBytesMax = ConsoleAction.all.first { $0.path == path }?.rule.uploadBytesMax
        if holder == nil, uploadBytesMax != nil { return call.consoleLoginRedirect }
        let request = try await call.base.receivingBody(upTo: uploadBytesMax ?? Self.formBytesMax)
        var form: [(name: String, value: String)]?
        if request.method == .post {
            let multipart = MultipartForm(request.body, contentType: request.header("content-type"))
            form = multipart?.items ?? (try? request.formItems) ?? []
        }
        if let form, !call.isConsoleForm(token: form.first { $0.name == "csrf" }?.value ?? "") {
            return call.response(.staleForm)
        }
        let update = request.header("x-console-update").flatMap(ConsoleContext.Update.init)
        guard let holder else {
            return update == nil
                ? call.consoleLoginRedirect
                : HTTPResponse(status: 401, headers: Page.headers, body: [])
        }
        if path == "session" { return HTTPResponse(status: 204, headers: Page.headers, body: []) }
        if path == "sign-out", form != nil { return try await call.signOutOfConsole() }
        let context = ConsoleContext(
            holder: holder,
            language: call.consoleLanguage,
            now: call.time,
            serverName: call.settings.serverName,
            root: call.consolePath,
            path: path,
            // A link must not fill in the text that the user has to type as a confirmation.
            query: request.queryItems.filter { !["lang", "confirmation"].contains($0.name) },
            form: form,
            formToken: call.consoleFormToken,
            update: update,
            clientAddress: request.remoteAddress.description,
            dispatcher: dispatcher
        )
        try await call.base.reconfirmIfLate()
        try start(RequestHandler(context: context, call: call), responder)
        return nil
    }

    private func start(_ handler: RequestHandler, _ responder: Responder) throws {
        let user = handler.context.holder.userID
        try inFlight.withLock { users in
            guard users.count < Self.requestsMax,
                users.count(where: { $0 == user }) < Self.requestsPerUserMax
            else { throw Self.busy }
            users.append(user)
        }
        let result = ActionResponder(responder)
        if handler.context.form != nil {
            let wait = dispatcher.configuration.testing.consoleWaitMilliseconds
            let (page, timers) = (handler.stillRunning, gateway.timers)
            timers.schedule(afterMilliseconds: UInt64(wait)) { [weak result] in
                result?.begin(with: page, timers)
            }
        }
        handler.call.base.runOnThread { [self] in
            let response = handler.response()
            inFlight.withLock { users in
                if let index = users.firstIndex(of: user) { users.remove(at: index) }
            }
            result.finish(with: response)
        }
    }

    private func response(to error: MatrixError, of call: AccountCall) -> HTTPResponse {
        if error == .addressNotAllowed { return call.response(.addressBlocked) }
        if error.status == 401, !lacksQuorum() { return call.consoleLoginRedirect }
        if error.status == 413 { return call.response(.tooLarge) }
        if error.status == 429 { return call.response(.tooManyRequests) }
        return call.response(lacksQuorum() ? .noQuorum : .unavailable)
    }
}

extension AccountCall {
    /// The language that the user chose in the console, or otherwise the browser's language.
    var consoleLanguage: PageLanguage {
        PageLanguage(self, requested: request.query("lang") ?? cookie("language"))
    }

    func response(_ outage: Outage) -> HTTPResponse {
        outage.response(in: consoleLanguage, branding: policies.branding)
    }
}
