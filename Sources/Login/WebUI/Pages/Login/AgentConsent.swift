import Accounts
import Agents
import Credentials
import GatewayCore
import HTTPService
import Homeserver
import Localization
import MatrixModel
import Primitives
import Projections
import Queries

/// The consent page on which a user chooses the scopes, rooms and expiry of an AI agent's grant.
extension AccountCall {
    private static let grantDaysMax: UInt64 = 90

    /// Throws unless an authorization request either names the MCP endpoint and asks for an agent's
    /// scopes, or does neither.
    func checkAudience(of request: AuthorizationRequest, resource: String?) throws {
        let isForMCP = settings.mcp?.isResource(resource) == true
        guard request.scope.device == nil else {
            guard isForMCP else { return }
            throw OAuthError(.invalidScope, "The MCP endpoint accepts only the chat: scopes")
        }
        guard let mcp = settings.mcp else {
            throw OAuthError(.invalidScope, "MCP is turned off on this server (`mcp.enabled`)")
        }
        guard isForMCP else { throw OAuthError(.invalidTarget, "resource must be \(mcp.resource)") }
    }

    /// Returns the consent page. `fields` is the submitted form if the page reports a problem.
    func agentConsentPage(
        on form: LoginForm,
        submitted fields: OAuthFields? = nil,
        problem: String? = nil
    ) async throws -> HTTPResponse {
        guard let (name, request) = form.login.agentRequest, let user = form.login.user else {
            throw PageError.stale
        }
        func checkbox(_ name: String, _ label: HTML) -> HTML {
            let state: HTML = fields?[name] == nil ? "" : " checked"
            return """
                <label><input type="checkbox" name="\(name)"\(state)> <span>\(label)</span></label>
                """
        }
        let scopes = request.agentScopes.map {
            checkbox($0.name, "\(form.language.label(of: $0.scope))")
        }
        let rooms = try await grantableRooms(of: user.userID).map { checkbox($0.id.raw, $0.html) }
        let alert: HTML? = problem.map { "<p id=\"problem\" role=\"alert\">\($0)</p>" }
        return form.page(
            form.language.t("Connect an AI agent"),
            status: problem == nil ? 200 : 400,
            """
            <h1>\(form.language.t("Connect an AI agent"))</h1>
            <p>\(form.language.t("Signed in as \(user.userID.raw)"))</p>
            <p>\(form.accessRequest(of: name))</p>
            \(form.recipient(request.redirect))
            <p class="small">\(form.language.t("Continue only if you have just started this connection yourself. The agent’s name is not verified. The agent’s operator receives everything that the agent reads."))</p>
            <form method="post" action="login">
            \(alert ?? "")
            <div role="group" aria-labelledby="scopes"><h2 id="scopes">\(form.language.t("Permissions"))</h2>
            \(HTML(joining: scopes))</div>
            <div role="group" aria-labelledby="rooms"><h2 id="rooms">\(form.language.t("Rooms"))</h2>
            <p class="small">\(rooms.isEmpty ? form.language.t("You are not a member of an unencrypted room that an agent can use.") : form.language.t("Agents cannot use end-to-end encrypted rooms."))</p>
            \(HTML(joining: rooms))</div>
            <label for="days">\(form.language.t("Days until access expires"))</label>
            <input id="days" name="days" type="number" min="1" max="\(String(Self.grantDaysMax))" \
            value="\(fields?["days"] ?? "30")" required>
            \(form.stateField)
            <button name="answer" value="allow">\(form.language.t("Allow"))</button>
            <button name="answer" value="refuse" class="quiet" formnovalidate>\(form.language.t("Deny"))</button>
            <button name="answer" value="another" class="quiet" formnovalidate>\(form.language.t("Use another account"))</button>
            </form>
            """
        )
    }

    /// Validates the submitted consent page, and finishes the login with a new grant.
    func grantAgent(_ login: PageLogin, by fields: OAuthFields) async throws -> HTTPResponse {
        guard settings.mcp != nil, let (name, request) = login.agentRequest, let user = login.user,
            let account = try await gateway.account(user.userID)
        else { throw PageError.stale }
        let language = login.pageLanguage
        func refusal(_ problem: String) async throws -> HTTPResponse {
            try await agentConsentPage(on: form(of: login), submitted: fields, problem: problem)
        }
        // Only the choices that the page offers are read from the form.
        let scopes = AgentScopes(request.agentScopes.filter { fields[$0.name] != nil }.map(\.scope))
        let rooms = try await grantableRooms(of: user.userID).map(\.id)
            .filter { fields[$0.raw] != nil }
        guard !scopes.isEmpty, (1...AgentGrant.roomsMax).contains(rooms.count) else {
            return try await refusal(
                language.t("Select at least one permission, and 1 to \(AgentGrant.roomsMax) rooms.")
            )
        }
        guard let days = UInt64(fields["days"] ?? ""), (1...Self.grantDaysMax).contains(days) else {
            return try await refusal(
                language.t(
                    "Enter a number of days from 1 to \(Self.grantDaysMax).",
                    context: "agent consent"
                )
            )
        }
        guard try AgentGrantStore(gateway).agentGrants(of: account).count < AgentGrantsRow.grantsMax
        else {
            return try await refusal(
                language.t("Too many agents are connected. Disconnect one in My account.")
            )
        }
        return try await finish(login) { codeID in
            let grant = AgentGrant(
                id: AgentGrantID(random: codeID),
                userID: user.userID,
                clientName: name.isEmpty ? "Unnamed agent" : name,
                scopes: scopes,
                rooms: rooms,
                expiresAt: time.adding(milliseconds: days * millisecondsPerDay)
            )
            try await add(grant, by: user, for: request.redirect)
        }
    }

    /// Returns the joined rooms that an agent can use, sorted by name.
    private func grantableRooms(of userID: UserID) async throws -> [RoomLabel] {
        let joined = try await gateway.account(userID)?.roomsJoined() ?? []
        let view = try await gateway.reading.latest(joined)
        // The answers in a private room with an assistant can quote all of the user's rooms.
        let excluded =
            ServerNotices(gateway).noticeRoomIDs(of: userID)
            + ServerNotices(gateway).assistantRoomIDs(of: userID)
        let rooms = try joined.filter {
            try !excluded.contains($0) && view.room($0)?.isEncrypted() == false
        }
        return rooms.map { RoomLabel($0, for: userID, in: view) }
            .sorted { ($0.name, $0.id.raw) < ($1.name, $1.id.raw) }
    }
}

/// A room as the pages about AI agents show it.
struct RoomLabel: Sendable {
    let id: RoomID
    /// The shortened name. It is empty if the room has no name that the user can read.
    let name: String

    init(_ id: RoomID, for userID: UserID, in view: ReadView) {
        let requester = Requester(userID: userID, deviceID: DeviceID(trusted: ""))
        self.id = id
        name = String((view.name(of: id, by: requester) ?? "").unicodeScalars.prefix(100))
    }

    /// Any room can have any name, so the ID is shown too.
    var html: HTML { "<bdi>\(name)</bdi> <code class=\"small\">\(id.raw)</code>" }
}

extension PageLogin {
    /// The name and the request of the agent that this login authorises, if any.
    var agentRequest: (name: String, request: AuthorizationRequest)? {
        guard case .client(let name, let request) = purpose, request.scope.device == nil else {
            return nil
        }
        return (name, request)
    }
}

extension AuthorizationRequest {
    fileprivate var agentScopes: [(scope: AgentScopes, name: String)] {
        let requested = scope.text.split(separator: " ")
        return AgentScopes.known.filter { requested.contains($0.name[...]) }
    }
}
