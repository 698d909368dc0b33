import Accounts
import Credentials
import Encryption
import GatewayCore
import HTTPService
import Homeserver
import MatrixModel
import Primitives
import Queries

/// `POST /_matrix/client/v3/register`
/// <https://spec.matrix.org/v1.15/client-server-api/#post_matrixclientv3register>
extension Endpoint {
    /// Uses the login rate limit, because it reveals whether a name is taken and whether a
    /// registration token is valid, as the dedicated endpoints do.
    static let register = Endpoint(
        .post,
        "/register",
        by: .anyoneOrService,
        counts: .request,
        rate: .loginPerAddress,
        work: .account { call in
            switch call.request.query("kind") ?? "user" {
            case "user": break
            case "guest": throw MatrixError.guestsRefused
            default: throw MatrixError.invalidParam("kind must be user or guest")
            }
            let body = try call.body()
            if try body.text("type") == "m.login.application_service" {
                return try await call.registerForAppService(body)
            }
            try call.refuseAppService()
            var challenge = try call.registrationChallenge(body)
            var registration = try Registration(body, after: challenge.sessionData)
            // All random values derive from the session, so a retry gets the same result.
            let session = challenge.session ?? Base64.encode(call.gateway.node.random(16))
            let user = try await call.base.newUser(
                registration.name ?? call.generatedName(in: session)
            )
            let password = try body.text("password")
            if let password { try call.settings.checkNewPassword(password) }
            let account = try await call.gateway.account(user)
            // Report a taken name before authentication begins. A client with a session may have
            // created the account itself.
            guard account == nil || challenge.session != nil && account?.passwordVersion == 0 else {
                throw MatrixError(.userInUse, "User ID already taken")
            }
            let network = call.base.network
            if let password, account == nil {
                // Check the limit before the expensive hash. The limit is charged only when the
                // account is created.
                try call.gateway.checkLimit(.registration, network)
                registration.passwordHash = try await call.accounts.passwords.hash(
                    password,
                    from: call.site
                )
            }
            challenge.sessionData = registration.encoded
            guard try call.isAuthenticated(challenge, body) else {
                throw challenge.authenticationRequired()
            }
            let id = CommandID(of: Array("register \(user) \(session)".utf8))
            if let account {
                try await call.checkRepeatedRegistration(id, of: account, password: password)
            } else {
                guard registration.passwordHash != nil else {
                    throw MatrixError.missingParam("password")
                }
                try call.gateway.limit(.registration, network)
            }
            return try await call.createAccount(user, as: registration, in: session, id: id)
        }
    )
}

extension AccountCall {
    /// Returns the user-interactive authentication challenge for registration: the dummy stage or a
    /// registration token.
    fileprivate func registrationChallenge(_ body: JSONView) throws(MatrixError) -> Challenge {
        switch settings.registration {
        case .closed: throw .forbidden("Registration is disabled on this server")
        case .open: try challenge([.dummy], body)
        case .token: try challenge([.registrationToken], body)
        }
    }

    fileprivate func isAuthenticated(
        _ challenge: Challenge,
        _ body: JSONView
    ) throws(MatrixError) -> Bool {
        guard let auth = try challenge.authData(in: body) else { return false }
        if case .token(let expected) = settings.registration {
            guard Call.isEqual(try auth.requiredText("token"), expected) else {
                throw challenge.refuse(
                    MatrixError(.unauthorized, "Invalid registration token")
                )
            }
        }
        return true
    }

    /// Creates the account once per session. A retry receives the same response as the first
    /// request.
    fileprivate func createAccount(
        _ user: UserID,
        as registration: Registration,
        in session: String,
        id: CommandID
    ) async throws -> Reply {
        let partition = try await gateway.placeAccount(user)
        func tokens(_ device: NewDevice) -> DeviceTokens {
            TokenIssuer(gateway).tokens(
                for: device,
                of: user,
                secret: accounts.interactive.secret(
                    "token of \(device.id) of \(user)",
                    of: session
                )
            )
        }
        var device = NewDevice(
            id: registration.deviceID
                ?? NewDevice.freshID(of: accounts.interactive.secret("device", of: session)),
            name: registration.deviceName,
            usesRefreshTokens: registration.renewsTokens ?? false
        )
        // A user who needs a second factor must first enrol on the login page.
        let isLoginInhibited =
            registration.isLoginInhibited == true
            || LoginRules(gateway).needsSecondFactor(userID: user)
        let command = Command(
            id: id,
            resultLifetime: InteractiveSessions.lifetime,
            action: .createAccount(
                CreateAccount(
                    userID: user,
                    // The hash is empty only if the name is taken, and then no account is created.
                    passwordHash: registration.passwordHash ?? "",
                    isAdministrator: false,
                    device: isLoginInhibited ? nil : login(device, tokens(device), of: user)
                )
            )
        )
        var reply: JSONValue = [
            "user_id": .string(user.raw), "home_server": .string(settings.serverName),
        ]
        if case .device(let id) = try await gateway.perform(command, in: partition) {
            device.id = id
            reply["device_id"] = .string(id.raw)
            tokens(device).write(into: &reply)
        }
        return Reply(reply)
    }

    /// Returns a username for a client that did not choose one.
    fileprivate func generatedName(in session: String) -> String {
        let bytes = accounts.interactive.secret("name", of: session).prefix(8)
        return "u" + Base64.encode(bytes, urlSafe: true).lowercased()
    }
}
