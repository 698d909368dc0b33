import Accounts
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

    func createUser(_ request: AdminRequest) throws(AdminFailure) -> AdminValue {
        let name = try request.text("name")
        let (password, isGenerated) = try password(request)
        let displayName = try? request.text("display_name")
        let isAdministrator = request.flag("admin")
        let user = try waiting { [accounts] in
            try await accounts.create(
                name,
                password: password,
                displayName: displayName,
                isAdministrator: isAdministrator
            )
        }
        return answer(user, isGenerated ? password : nil, phoneLink: phoneLink)
    }

    /// Opens Element on a phone, or the shop that has it, with this server chosen. Nil where no other machine can reach
    /// this server.
    private var phoneLink: String? {
        guard let url = configuration.server.publicBaseURL, url.hasPrefix("https://") else {
            return nil
        }
        return "https://mobile.element.io/element/?account_provider=\(configuration.server.name)"
    }

    func resetPassword(_ request: AdminRequest) throws(AdminFailure) -> AdminValue {
        let name = try request.text("name")
        let (password, isGenerated) = try password(request)
        let user = try waiting { [accounts] in
            try await accounts.resetPassword(of: name, to: password)
        }
        return answer(user, isGenerated ? password : nil)
    }

    private func answer(
        _ user: UserID,
        _ generated: String?,
        phoneLink: String? = nil
    ) -> AdminValue {
        var members: [AdminValue.Member] = [.init("user_id", .string(user.raw))]
        if let generated { members.append(.init("password", .string(generated))) }
        if let phoneLink { members.append(.init("phone_link", .string(phoneLink))) }
        return .object(members)
    }

    func deactivate(
        _ request: AdminRequest,
        _ progress: (AdminValue) -> Void
    ) throws(AdminFailure) -> AdminValue {
        let name = try request.text("name")
        guard request.flag("erase") else {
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

    func invite(_ request: AdminRequest) throws(AdminFailure) -> AdminValue {
        let name = try request.text("name")
        let isAdministrator = request.flag("admin")
        let link = try waiting { [accounts] in
            try await accounts.invite(name, isAdministrator: isAdministrator, by: request.person)
        }
        return [
            "link": .string(link),
            "valid_days": .integer(Int64(AccountAdministration.invitationDays)),
        ]
    }

    func rescue(_ request: AdminRequest) throws(AdminFailure) -> AdminValue {
        let name = try request.text("name")
        if let link = try waiting({ [accounts] in
            try await accounts.rescue(name, by: request.person)
        }) {
            return ["link": .string(link)]
        }
        let password = generatedPassword()
        let user = try waiting { [accounts] in
            try await accounts.resetPassword(of: name, to: password)
        }
        return answer(user, password)
    }

    func lock(_ request: AdminRequest, _ isLocked: Bool) throws(AdminFailure) -> AdminValue {
        let name = try request.text("name")
        let account = try waiting { [accounts] in try await accounts.lock(name, isLocked) }
        return [
            "user_id": .string(account.userID.raw), "locked": .bool(!account.locks.isEmpty),
            "locked_by_ldap": .bool(account.locks.contains(.byDirectory)),
        ]
    }

    func link(_ request: AdminRequest, _ isLinked: Bool) throws(AdminFailure) -> AdminValue {
        let name = try request.text("name")
        let provider = try request.text("provider")
        let subject = try request.text("subject")
        let account = try waiting { [accounts] in
            try await accounts.link(name, provider, subject, isLinked)
        }
        let factors = try waiting { try account.factors() }
        return ["user_id": .string(account.userID.raw), "linked_identities": linked(factors)]
    }

    private func linked(_ factors: Factors) -> AdminValue {
        .array(factors.identities.map { .string("\($0.provider) \($0.subject)") })
    }

    func listUsers(_ request: AdminRequest) throws(AdminFailure) -> AdminValue {
        let isShort = request.flag("without_mfa")
        let users = try waiting { [accounts] in
            try await accounts.list().map { ($0, try $0.factors().areAsked) }
        }
        let wanted = users.filter { !isShort || !$1 && !$0.isDeactivated && !$0.isSpeaker }
        return ["users": .array(wanted.map { .object(members(of: $0, hasSecondFactor: $1)) })]
    }

    func showUser(_ request: AdminRequest) throws(AdminFailure) -> AdminValue {
        let name = try request.text("name")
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

    private func password(_ request: AdminRequest) throws(AdminFailure) -> (String, Bool) {
        if request.flag("generate_password") { return (generatedPassword(), true) }
        return (try request.text("password"), false)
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
