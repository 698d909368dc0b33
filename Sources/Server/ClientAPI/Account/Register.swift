import Accounts
import Encryption
import GatewayCore
import HTTPService
import Homeserver
import Identity
import MatrixModel
import Primitives
import Reading

/// `POST /_matrix/client/v3/register`
/// <https://spec.matrix.org/v1.15/client-server-api/#post_matrixclientv3register>
extension Endpoint {
    /// Tells whether a name is taken and a registration token right: as dear as the routes that are
    /// there for that.
    static let register = Endpoint(
        .post,
        "/register",
        by: .anyone,
        rate: .loginPerAddress,
        work: .account { call in
            switch call.request.query("kind") ?? "user" {
            case "user": break
            case "guest": throw MatrixError.guestsRefused
            default: throw MatrixError.invalidParam("kind must be user or guest")
            }
            let body = try call.body()
            if try body.text("type") == "m.login.application_service" {
                throw MatrixError(
                    .appserviceLoginUnsupported,
                    "This server does not support application services",
                    status: 400
                )
            }
            var challenge = try call.registrationChallenge(body)
            var wanted = try Registration(body, after: challenge.memory)
            // All that has to be random follows from the session: who repeats the request gets the same.
            let session = challenge.session ?? Base64.encode(call.gateway.node.random(16))
            let user = try call.base.newUser(wanted.name ?? call.freshName(in: session))
            let password = try body.text("password")
            if let password { try call.settings.checkNewPassword(password) }
            let account = try await call.gateway.account(user)
            // Taken names are told before anything is asked of the person. Who has a session may have taken it.
            guard account == nil || challenge.session != nil && account?.passwordVersion == 0 else {
                throw MatrixError(.userInUse, "User ID already taken")
            }
            let network = ByteString(call.request.remoteAddress.network.description)
            if let password, account == nil {
                // Before it costs a hash. It is taken once there will be an account.
                try call.gateway.checkLimit(.registration, network)
                wanted.passwordHash = try await call.accounts.passwords.hash(
                    password,
                    from: call.site
                )
            }
            challenge.memory = wanted.encoded
            guard try call.isProven(challenge, body) else { throw challenge.ask() }
            if account == nil {
                guard wanted.passwordHash != nil else { throw MatrixError.missingParam("password") }
                try call.gateway.limit(.registration, network)
            }
            return try await call.createAccount(user, as: wanted, in: session)
        }
    )
}

extension AccountCall {
    /// Asks for what registration asks for: nothing, or the registration token.
    fileprivate func registrationChallenge(_ body: JSONView) throws(MatrixError) -> Challenge {
        switch settings.registration {
        case .closed: throw .forbidden("Registration is disabled on this server")
        case .open: try challenge([.dummy], body)
        case .token: try challenge([.registrationToken], body)
        }
    }

    fileprivate func isProven(
        _ challenge: Challenge,
        _ body: JSONView
    ) throws(MatrixError) -> Bool {
        guard let auth = try challenge.answer(in: body) else { return false }
        if case .token(let expected) = settings.registration {
            guard Call.isEqual(try auth.needText("token"), expected) else {
                throw challenge.refuse(
                    MatrixError(.unauthorized, "Invalid registration token")
                )
            }
        }
        return true
    }

    /// Makes an account, once for each session: the answer to a repeated request is that to the first.
    fileprivate func createAccount(
        _ user: UserID,
        as wanted: Registration,
        in session: String
    ) async throws -> Reply {
        func tokens(_ device: NewDevice) -> DeviceTokens {
            gateway.tokens(
                for: device,
                of: user,
                secret: accounts.interactive.secret(
                    "token of \(device.id) of \(user)",
                    of: session
                )
            )
        }
        var device = NewDevice(
            id: wanted.deviceID
                ?? NewDevice.freshID(of: accounts.interactive.secret("device", of: session)),
            name: wanted.deviceName,
            renewsTokens: wanted.renewsTokens ?? false
        )
        let isLoginInhibited = wanted.isLoginInhibited ?? false
        let command = Command(
            id: CommandID(of: Array("register \(user) \(session)".utf8)),
            answerLifetime: InteractiveSessions.lifetime,
            action: .createAccount(
                CreateAccount(
                    userID: user,
                    // None where the name is taken: then nothing is made.
                    passwordHash: wanted.passwordHash ?? "",
                    isAdministrator: false,
                    device: isLoginInhibited ? nil : login(device, tokens(device), of: user)
                )
            )
        )
        var reply: JSONValue = [
            "user_id": .string(user.raw), "home_server": .string(settings.serverName),
        ]
        if case .device(let id) = try await gateway.perform(command, in: partition(of: user)) {
            device.id = id
            reply["device_id"] = .string(id.raw)
            tokens(device).write(into: &reply)
        }
        return Reply(reply)
    }

    /// A name for who did not choose one.
    fileprivate func freshName(in session: String) -> String {
        let bytes = accounts.interactive.secret("name", of: session).prefix(8)
        return "u" + Base64.encode(bytes, urlSafe: true).lowercased()
    }
}
