import Accounts
import AdminDefinitions
import AdminProtocol
import Configuration
import Encryption
import GatewayCore
import Homeserver
import KeyFiles
import MatrixModel
import MultiRaft
import NodeRuntime
import Primitives
import Reading

/// Accounts: the operator's words for what `AccountAdministration` does.
extension AdminCommands {
    private var accounts: AccountAdministration { AccountAdministration(accountService) }

    /// Runs what goes through the gateway, and says in the operator's words why it failed.
    func waiting<Value: Sendable>(
        _ body: @escaping @Sendable () async throws -> Value
    ) throws(AdminFailure) -> Value {
        do {
            return try gateway.waiting(body)
        } catch let refusal as AccessRefusal {
            throw .denied(refusal.reason)
        } catch NodeError.unconfirmed {
            throw Health.withoutQuorum
        } catch let error as MatrixError {
            // "Try again" would be no help.
            let waits = error.status == 503 && health.reasons.contains(.noQuorum)
            guard !waits else { throw Health.withoutQuorum }
            let isFull = error == MatrixError.storageFull
            throw AdminFailure(
                code: isFull ? "E-DISK-LOW" : error.code.rawValue,
                message: error.message
            )
        } catch {
            throw AdminFailure(code: "E-ADMIN-UNKNOWN", message: "\(error)")
        }
    }

    /// Has a partition decide and record something, on the road that every request takes.
    func submit(
        _ action: Command.Action,
        to partition: PartitionID
    ) throws(AdminFailure) -> CommandAnswer {
        try waiting { [gateway] in try await gateway.perform(action, in: partition) }
    }

    func createUser(_ request: UserCreateRequest) throws(AdminFailure) -> AccountResponse {
        let name = request.name
        let password = try password(request.password, generate: request.generatePassword)
        let displayName = request.displayName == "" ? nil : request.displayName
        let isAdministrator = request.admin
        let user = try waiting { [accounts] in
            try await accounts.create(
                name,
                password: password,
                displayName: displayName,
                isAdministrator: isAdministrator
            )
        }
        return AccountResponse(
            userID: user.raw,
            password: request.generatePassword ? password : nil,
            phoneLink: phoneLink
        )
    }

    /// Opens Element on a phone, or the shop that has it, with this server chosen. Nil where no other machine can reach
    /// this server.
    private var phoneLink: String? {
        guard let url = configuration.server.publicBaseURL, url.hasPrefix("https://") else {
            return nil
        }
        return "https://mobile.element.io/element/?account_provider=\(configuration.server.name)"
    }

    func resetPassword(_ request: PasswordResetRequest) throws(AdminFailure) -> AccountResponse {
        let name = request.name
        let password = try password(request.password, generate: request.generatePassword)
        let user = try waiting { [accounts] in
            try await accounts.resetPassword(of: name, to: password)
        }
        return AccountResponse(
            userID: user.raw,
            password: request.generatePassword ? password : nil
        )
    }

    func deactivate(
        _ request: UserDeactivateRequest,
        _ progress: (AdminValue) -> Void
    ) throws(AdminFailure) -> AdminValue {
        let name = request.name
        guard request.erase else {
            let user = try waiting { [accounts] in
                try await accounts.deactivate(name, erase: false)
            }
            return ["user_id": .string(user.raw)]
        }
        let (user, erasure) = try followingErasure(progress) { () throws(AdminFailure) in
            try waiting { [accounts] in try await accounts.deactivate(name, erase: true) }
        }
        return .object([.init("user_id", .string(user.raw))] + erasure.members)
    }

    func invite(
        _ request: UserInviteRequest,
        by caller: AdminCaller
    ) throws(AdminFailure) -> InvitationResponse {
        let name = request.name
        let isAdministrator = request.admin
        let link = try waiting { [accounts] in
            try await accounts.invite(name, isAdministrator: isAdministrator, by: caller.person)
        }
        return InvitationResponse(
            link: link,
            validDays: Int64(AccountAdministration.invitationDays)
        )
    }

    func rescue(_ request: NameRequest, by caller: AdminCaller) throws(AdminFailure) -> AdminValue {
        let name = request.name
        if let link = try waiting({ [accounts] in
            try await accounts.rescue(name, by: caller.person)
        }) {
            return ["link": .string(link)]
        }
        let password = generatedPassword()
        let user = try waiting { [accounts] in
            try await accounts.resetPassword(of: name, to: password)
        }
        return AdminValue(encoding: AccountResponse(userID: user.raw, password: password))
    }

    func lock(_ request: NameRequest, _ isLocked: Bool) throws(AdminFailure) -> AdminValue {
        let name = request.name
        let account = try waiting { [accounts] in try await accounts.lock(name, isLocked) }
        return [
            "user_id": .string(account.userID.raw), "locked": .bool(!account.locks.isEmpty),
            "locked_by_ldap": .bool(account.locks.contains(.byDirectory)),
        ]
    }

    func link(_ request: UserLinkRequest, _ isLinked: Bool) throws(AdminFailure) -> AdminValue {
        let name = request.name
        let provider = request.provider
        let subject = request.subject
        let account = try waiting { [accounts] in
            try await accounts.link(name, provider, subject, isLinked)
        }
        let factors = try waiting { try account.factors() }
        return ["user_id": .string(account.userID.raw), "linked_identities": linked(factors)]
    }

    private func linked(_ factors: Factors) -> AdminValue {
        .array(factors.identities.map { .string("\($0.provider) \($0.subject)") })
    }

    func listUsers(_ request: UserListRequest) throws(AdminFailure) -> AdminValue {
        let isShort = request.withoutMFA
        let users = try waiting { [accounts] in
            try await accounts.list().map { ($0, try $0.factors().areAsked) }
        }
        let wanted = users.filter { !isShort || !$1 && !$0.isDeactivated && !$0.isSpeaker }
        return ["users": .array(wanted.map { .object(members(of: $0, hasSecondFactor: $1)) })]
    }

    func showUser(_ request: NameRequest) throws(AdminFailure) -> AdminValue {
        let name = request.name
        let (account, devices, rooms) = try waiting { [accounts] in
            let account = try await accounts.find(name)
            return (account, try account.devices(), try account.roomsJoined())
        }
        let factors = try waiting { try account.factors() }
        return .object(
            members(of: account, hasSecondFactor: factors.areAsked) + [
                .init("recovery_codes", .integer(Int64(factors.recoveryCodes.count))),
                .init("app_passwords", .array(factors.appPasswords.map { .string($0.name) })),
                .init("linked_identities", linked(factors)),
                .init("devices", .array(devices.map { .string($0.id.raw) })),
                .init("rooms_joined", .integer(Int64(rooms.count))),
            ]
        )
    }

    private func members(
        of account: AccountView,
        hasSecondFactor: Bool
    ) -> [AdminValue.Member] {
        let note: [AdminValue.Member] =
            account.isSpeaker ? [.init("note", "server notices user")] : []
        return [
            .init("user_id", .string(account.userID.raw)),
            .init("created_at", .integer(Int64(account.createdAt.milliseconds))),
            .init("role", .string(gateway.role(of: account.userID).name)),
            .init("deactivated", .bool(account.isDeactivated)),
            .init("locked", .bool(!account.locks.isEmpty)),
            .init("mfa_enabled", .bool(hasSecondFactor)),
        ] + note
    }

    // MARK: Passwords

    private func password(_ given: String?, generate: Bool) throws(AdminFailure) -> String {
        if generate { return generatedPassword() }
        guard let given, !given.isEmpty else { throw .missingArgument("password") }
        return given
    }

    /// 20 letters and digits without look-alikes: about 115 bits.
    private func generatedPassword() -> String {
        let alphabet = Array("abcdefghijkmnpqrstuvwxyzABCDEFGHJKLMNPQRSTUVWXYZ23456789")
        var text = ""
        while text.count < 20 {
            let byte = Int(Entropy.bytes(1)[0])
            if byte < 256 / alphabet.count * alphabet.count {
                text.append(alphabet[byte % alphabet.count])
            }
        }
        return text
    }
}
