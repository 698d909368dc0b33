import Encryption
package import GatewayCore
import HTTPService
package import Homeserver
import Identity
package import MatrixModel
package import Primitives
package import Reading

/// User-interactive authentication
/// (<https://spec.matrix.org/v1.15/client-server-api/#user-interactive-authentication-api>).
/// Every flow here has one stage, so a request that proves its stage is through.
extension AccountCall {
    /// Asks for proof that the caller is whose the device is: by their password, or on the login page where that is not
    /// enough. What they want then rests on it: `perform` it as confirmed by the account.
    /// - Parameter approval: What they may have approved of on their account's page instead.
    package func confirm(
        _ body: JSONView,
        approvedAs approval: Approval? = nil
    ) async throws -> AccountView {
        let account = try await ownAccount()
        let factors = try account.factors()
        var stages: [Challenge.Stage] = [
            try opensByPassword(account, factors) ? .password : .loginPage
        ]
        if approval != nil, settings.oauth != nil { stages += [.accountPage, .olderAccountPage] }
        let challenge = try challenge(stages, body)
        let names = factors.approvals.alive(at: time)
        let ways = [challenge.session.map { Array($0.utf8) }, approval?.name].compactMap { $0 }
        if ways.contains(where: { names.contains(account.approval(of: $0, until: .zero).name) }) {
            return account
        }
        // The other ways hold no answer: whoever says that they were gone is asked again.
        guard let auth = try challenge.answer(in: body), stages[0] == .password,
            try auth.text("type") == Challenge.Stage.password.rawValue
        else {
            throw challenge.ask()
        }
        let name = try auth.loginName()
        let password = try auth.needText("password")
        try settings.checkPasswordSize(password)
        guard localUser(name) == user else {
            throw challenge.refuse(
                .forbidden("The user in the authentication data does not match the logged-in user")
            )
        }
        do {
            return try await countingFailure(of: name) {
                try await confirmPassword(password, of: account, factors)
            }
        } catch let error as MatrixError where error.code == .forbidden {
            throw challenge.refuse(error)
        }
    }

    /// Whether a password is all that is asked of somebody.
    package func opensByPassword(
        _ account: AccountView,
        _ factors: Factors
    ) throws(MatrixError) -> Bool {
        guard !factors.areAsked, !gateway.needsSecondFactor(account) else { return false }
        return try account.hasPassword || opensByDirectory(factors)
    }

    /// Asks the first question of a flow, or goes on with the session that the client names.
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
            accountPage: settings.oauth.map { $0.issuer + "account" }
        )
        try challenge.resume(body)
        return challenge
    }
}

/// What somebody approves of for a while, on their account's page.
package enum Approval: String, Sendable {
    /// Whoever lost their recovery key begins anew.
    case crossSigningReset = "reset cross-signing"

    package var name: [UInt8] { Array(rawValue.utf8) }
}

extension Proof {
    /// Void with the password that it rests on.
    package func approval(of name: [UInt8], until end: WallTime) -> ExpiringName {
        ExpiringName(Cipher.sha256(name + Array(" \(passwordVersion)".utf8)), until: end)
    }
}

/// What the client is asked, and whether it answered.
package struct Challenge: Sendable {
    package enum Stage: String, Sendable {
        case password = "m.login.password"
        /// In a browser, by all that a login asks for.
        case loginPage = "m.login.sso"
        /// Nothing to answer: the person approves of it by themselves.
        case accountPage = "m.oauth"
        case olderAccountPage = "org.matrix.cross_signing_reset"
        case dummy = "m.login.dummy"
        case registrationToken = "m.login.registration_token"
    }

    /// Any of them will do.
    let stages: [Stage]
    let request: InteractiveRequest
    let now: WallTime
    let sessions: InteractiveSessions
    let nonce: [UInt8]
    let accountPage: String?
    /// The one that the client goes on with. None is needed: some clients answer at once.
    package private(set) var session: String?
    /// What the session is to remember of the request.
    package var memory: [UInt8] = []
    private var remembered: [UInt8] = []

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
        case .holds(let remembered):
            session = named
            self.remembered = remembered
            memory = remembered
        case .isOfAnother:
            throw .forbidden(
                "This authentication session was started for a different request. Start a new session."
            )
        case .isUnknown:
            throw refuse(
                MatrixError(.unknown, "The authentication session is unknown or has expired")
            )
        }
    }

    /// The `auth` object when it holds a stage of these.
    package func answer(in body: JSONView) throws(MatrixError) -> JSONView? {
        // Without a type the client asks how far it is.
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

    /// 401 with the flows and a session.
    package func ask() -> MatrixError { refuse(nil) }

    package func refuse(_ error: MatrixError?) -> MatrixError {
        let session =
            (memory == remembered ? session : nil)
            ?? sessions.begin(request, remembering: memory, now: now, nonce: nonce)
        var params: JSONValue = [:]
        for stage in stages where stage == .accountPage || stage == .olderAccountPage {
            let query = "?action=\(AccountAction.reset.rawValue)"
            params[stage.rawValue] = accountPage.map { ["url": .string($0 + query)] }
        }
        return MatrixError(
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
    }
}

extension Gateway {
    /// Whether somebody must have more than a password.
    package func needsSecondFactor(_ account: AccountView) -> Bool {
        // There would be no page to set one up.
        guard settings.oauth != nil else { return false }
        return switch settings.secondFactorFor {
        case .nobody: false
        case .administrators: role(of: account.userID).isPrivileged
        case .everybody: true
        }
    }
}

extension JSONView {
    /// `identifier` of a login or a password stage, or the older `user`.
    package func loginName() throws(MatrixError) -> String {
        guard let identifier = try object("identifier") else { return try needText("user") }
        guard try identifier.needText("type") == "m.id.user" else {
            throw MatrixError(
                .unknown,
                "Unsupported identifier type. This server supports only m.id.user.",
                status: 400
            )
        }
        return try identifier.needText("user")
    }
}
