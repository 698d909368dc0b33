import Configuration
import Credentials
import Encryption
package import GatewayCore
import HTTPService
package import Homeserver
package import MatrixModel
package import Primitives
package import Queries

/// User-interactive authentication
/// (<https://spec.matrix.org/v1.15/client-server-api/#user-interactive-authentication-api>). Every
/// flow has one stage, so a request that completes its stage is authenticated.
extension AccountCall {
    /// Requires the caller to authenticate again, by password or, if a password is not enough, on
    /// the login page. Pass the returned account to `perform(_:confirmedBy:as:)`.
    ///
    /// - Parameter approval: An approval on the My account page that is accepted instead.
    package func confirm(
        _ body: JSONView,
        approvedAs approval: Approval? = nil
    ) async throws -> AccountView {
        let account = try await ownAccount()
        let factors = try account.factors()
        var stages: [Challenge.Stage] = [
            try acceptsPasswordAlone(account, factors) ? .password : .loginPage
        ]
        if approval != nil, settings.oauth != nil { stages += [.accountPage, .legacyAccountPage] }
        var challenge = try challenge(stages, body)
        // A confirmation on the login page is valid only for this device and this request body.
        let content = (try? body.canonical(omitting: ["auth"])) ?? request.body
        challenge.sessionData = Cipher.sha256(Array("\(session.deviceID)\n".utf8) + content)
        let granted = factors.approvals.unexpired(at: time)
        let approvalName = approval?.name(for: session.deviceID)
        for case let name? in [challenge.unchangedSession.map { Array($0.utf8) }, approvalName] {
            let wanted = account.approval(of: name, until: .zero).name
            guard let found = granted.first(where: { $0.name == wanted }) else { continue }
            // The expiry time distinguishes repeated approvals of the same action.
            let id = Cipher.sha256(found.name + Array(" \(found.expiresAt.milliseconds)".utf8))
            let use = ExpiringName(id, until: found.expiresAt)
            if try await spend(use, confirmedBy: account) { return account }
        }
        // The other stages carry no proof in the request, so a client that claims to have completed
        // one is challenged again.
        guard let auth = try challenge.authData(in: body), stages[0] == .password,
            try auth.text("type") == Challenge.Stage.password.rawValue
        else {
            throw challenge.authenticationRequired()
        }
        let name = try auth.loginName()
        let password = try auth.requiredText("password")
        try settings.checkPasswordSize(password)
        guard try await resolvingLoginName(name).localUser(name) == user else {
            throw challenge.refuse(
                .forbidden("The user in the authentication data does not match the logged-in user")
            )
        }
        do {
            return try await countingFailure(of: user.raw) {
                try await confirmPassword(password, of: account, factors)
            }
        } catch let error as MatrixError where error.code == .forbidden {
            throw challenge.refuse(error)
        }
    }

    /// Marks a single-use credential as used. Returns false if it has expired or was used before.
    package func spend(
        _ name: ExpiringName,
        confirmedBy proof: some AccountProof
    ) async throws(MatrixError) -> Bool {
        do throws(MatrixError) {
            try await perform(.spendOnce(SpendOnce(name, of: proof.userID)), confirmedBy: proof)
            return true
        } catch {
            guard error.code == .forbidden else { throw error }
            return false
        }
    }

    /// Returns whether the user has a password and needs no second factor.
    package func acceptsPasswordAlone(
        _ account: AccountView,
        _ factors: Factors
    ) throws(MatrixError) -> Bool {
        guard !factors.requiresSecondFactor, !LoginRules(gateway).needsSecondFactor(account) else {
            return false
        }
        return try LoginRules(gateway).hasLocalPassword(account) || hasLDAPLogin(factors)
    }

    /// Starts a flow, or resumes the session that the client names.
    package func challenge(
        _ stages: [Challenge.Stage],
        _ body: JSONView
    ) throws(MatrixError) -> Challenge {
        var challenge = Challenge(
            stages: stages,
            request: InteractiveRequest(
                by: authenticated?.session.userID,
                "\(request.method.name) \(request.path)"
            ),
            now: time,
            sessions: accounts.interactive,
            nonce: gateway.node.random(Cipher.nonceCount),
            accountPage: settings.oauth.map {
                let device = authenticated?.session.deviceID.raw ?? ""
                return PercentEncoding.add(
                    [("device_id", device), ("action", AccountAction.reset.rawValue)],
                    to: $0.issuer + "account"
                )
            }
        )
        try challenge.resume(body)
        return challenge
    }
}

/// An action that a user can approve for a limited time on the My account page.
package enum Approval: String, Sendable {
    /// A user who has lost their client recovery key replaces their cross-signing keys.
    case crossSigningReset = "reset cross-signing"

    /// Returns the name of an approval that only `device` can use.
    package func name(for device: DeviceID) -> [UInt8] { Array("\(rawValue) \(device)".utf8) }
}

extension AccountProof {
    /// Returns an approval that becomes invalid when the password version changes.
    package func approval(of name: [UInt8], until end: WallTime) -> ExpiringName {
        ExpiringName(Cipher.sha256(name + Array(" \(passwordVersion)".utf8)), until: end)
    }
}

/// The state of user-interactive authentication for one request: the stages that are offered and
/// the client's session.
package struct Challenge: Sendable {
    /// An authentication type of the Matrix specification.
    package enum Stage: String, Sendable {
        case password = "m.login.password"
        /// The user completes a full login in a browser.
        case loginPage = "m.login.sso"
        /// The client sends no proof. The user approves the action on the My account page.
        case accountPage = "m.oauth"
        case legacyAccountPage = "org.matrix.cross_signing_reset"
        case dummy = "m.login.dummy"
        case registrationToken = "m.login.registration_token"
    }

    /// The alternative stages, any one of which is sufficient.
    let stages: [Stage]
    let request: InteractiveRequest
    let now: WallTime
    let sessions: InteractiveSessions
    let nonce: [UInt8]
    let accountPage: String?
    /// The session that the client resumes. It is optional, because some clients authenticate in
    /// their first request.
    package private(set) var session: String?
    /// The request data that the session stores.
    package var sessionData: [UInt8] = []
    private var remembered: [UInt8] = []
    /// The resumed session, or nil if it was started with other request data.
    var unchangedSession: String? { sessionData == remembered ? session : nil }

    init(
        stages: [Stage],
        request: InteractiveRequest,
        now: WallTime,
        sessions: InteractiveSessions,
        nonce: [UInt8],
        accountPage: String?
    ) {
        self.stages = stages
        self.request = request
        self.now = now
        self.sessions = sessions
        self.nonce = nonce
        self.accountPage = accountPage
    }

    package mutating func resume(_ body: JSONView) throws(MatrixError) {
        guard let named = try body.object("auth")?.text("session"), !named.isEmpty else { return }
        switch sessions.find(named, request, now: now) {
        case .valid(let remembered):
            session = named
            self.remembered = remembered
            sessionData = remembered
        case .mismatched:
            throw .forbidden(
                "This authentication session was started for a different request. Start a new session."
            )
        case .unknown:
            throw refuse(
                MatrixError(.unknown, "The authentication session is unknown or has expired")
            )
        }
    }

    /// Returns the `auth` object if it names one of the offered stages.
    package func authData(in body: JSONView) throws(MatrixError) -> JSONView? {
        // Without a type, the client is only polling the state of the session.
        guard let auth = try body.object("auth"), let type = try auth.text("type") else {
            return nil
        }
        guard stages.contains(where: { $0.rawValue == type }) else {
            throw refuse(
                MatrixError(
                    .unrecognized,
                    "This authentication type is not allowed for this request"
                )
            )
        }
        return auth
    }

    /// Returns a 401 error with the flows and a session.
    package func authenticationRequired() -> MatrixError { refuse(nil) }

    package func refuse(_ error: MatrixError?) -> MatrixError {
        let session =
            unchangedSession
            ?? sessions.begin(request, remembering: sessionData, now: now, nonce: nonce)
        var params: JSONValue = [:]
        for stage in stages where stage == .accountPage || stage == .legacyAccountPage {
            params[stage.rawValue] = accountPage.map { ["url": .string($0)] }
        }
        var response = MatrixError(
            error?.code ?? .unauthorized,
            error?.message ?? "Additional authentication is required",
            status: 401,
            fields: [
                .init("flows", .array(stages.map { ["stages": [.string($0.rawValue)]] })),
                .init("params", params),
                .init("completed", []),
                .init("session", .string(session)),
            ]
        )
        response.isChallenge = error == nil
        return response
    }
}

extension LoginRules {
    /// Returns whether the configuration requires a second factor for an account.
    package func needsSecondFactor(_ account: AccountView) -> Bool {
        needsSecondFactor(userID: account.userID)
    }

    /// Returns whether the configuration requires a second factor for a user, who need not exist
    /// yet.
    package func needsSecondFactor(userID: UserID) -> Bool {
        let current = policies.current
        // Without the web pages, a user cannot present a second factor. A chosen policy still
        // applies, because another node can store it at any time.
        if settings.oauth == nil, current.configuration.server.secondFactorFor == .auto {
            return false
        }
        return switch current.secondFactorFor {
        case .noUsers: false
        case .administrators: roles.role(of: userID).isPrivileged
        case .allUsers, .auto: true
        }
    }
}

extension JSONView {
    /// Returns the user name or email address from the `identifier` of a login or a password
    /// stage, or from the legacy fields.
    package func loginName() throws(MatrixError) -> String {
        guard let identifier = try object("identifier") else {
            return try requiredText(text("medium") == "email" ? "address" : "user")
        }
        let type = try identifier.requiredText("type")
        if type == "m.id.thirdparty", try identifier.text("medium") == "email" {
            return try identifier.requiredText("address")
        }
        guard type == "m.id.user" else {
            throw MatrixError(
                .unknown,
                "Unsupported identifier type. This server supports only m.id.user and email addresses.",
                status: 400
            )
        }
        return try identifier.requiredText("user")
    }
}
