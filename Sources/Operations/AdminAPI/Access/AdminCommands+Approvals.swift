import Accounts
import AdminProtocol
import AuditLog
import Encryption
import Homeserver
import MatrixModel
import MultiRaft
import NodeStorage
import Platform
import Primitives

/// The form in which an approval request identifies a command. It consists of the command's audited
/// arguments and keyed fingerprints of its concealed arguments, so it contains no secret.
struct CommandApproval: Sendable {
    let subject: ByteString
    let purpose: ApprovalRow.Purpose

    init(
        _ request: AdminRequest,
        _ rule: CommandRule,
        _ event: AuditEvent,
        consequences: [String],
        node: RocksNode
    ) {
        let named = rule.subject(of: request)
        subject = event.subject ?? ByteString(named?.name ?? "")
        // JSON quoting keeps one argument from imitating another.
        var arguments = rule.auditedArguments.compactMap { name -> String? in
            guard let value = request.arguments[name], value != .null, value != false else {
                return nil
            }
            return "\(name)=\(value.json())"
        }
        let key = Cipher.derive(from: node.serverSecret(.pepper), for: .auditFingerprint, number: 1)
        let requester = request.remoteUser?.raw ?? ""
        for name in rule.concealedArguments(of: request) {
            // The requester is included, so that other users cannot test guesses with requests.
            let value = request.arguments[name]?.json() ?? ""
            let mac = Cipher.hmacSHA256(key: key, Array("\(requester) \(name)=\(value)".utf8))
            arguments.append("\(name)=(concealed:\(hexadecimal(mac.prefix(16))))")
        }
        if let named {
            switch named.kind {
            // The subject omits the options of a backup target, because they may contain secrets.
            case .backupTarget where ByteString(named.name) != subject:
                let hash = hexadecimal(Cipher.sha256(Array(named.name.utf8)))
                arguments.append("target=\(hash.prefix(32))")
            case .userFiles: arguments.append("(all files)")
            default: break
            }
        }
        purpose = .command(
            ([rule.name] + arguments + consequences).joined(separator: " "),
            rule.action,
            assigning: request.assignedRole
        )
    }
}

/// The commands for two-person approval.
extension AdminCommands {
    /// Returns the approval that a request needs. An invalid target is audited as a failed attempt.
    func approval(
        for request: AdminRequest,
        _ rule: CommandRule,
        _ event: AuditEvent
    ) throws -> CommandApproval {
        var found: [String] = []
        _ = try audited(event, isAtomic: true) {
            found = try consequences(of: request)
            return .null
        }
        return CommandApproval(request, rule, event, consequences: found, node: node)
    }

    /// Uses up the caller's approval for a command, and adds the approver to the command's audit
    /// event. Returns false if the command has not been approved.
    func useApproval(
        _ command: CommandApproval,
        of request: AdminRequest,
        in event: inout AuditEvent
    ) throws -> Bool {
        let roles = roles(request.caller)
        let used = try waiting { try await roles.useApproval(command.purpose, of: command.subject) }
        guard let used else { return false }
        event.approver = used.row.approver.map { ByteString($0) }
        event.details.append(AuditDetail("approval", used.id))
        return true
    }

    /// Creates an approval request instead of running a command.
    ///
    /// - Parameter command: The command to approve, or nil for an erasure.
    func requestApproval(
        _ request: AdminRequest,
        _ rule: CommandRule,
        _ command: CommandApproval?
    ) throws -> ApprovalResponse {
        let roles = roles(request.caller)
        if let command {
            guard !command.subject.raw.isEmpty else {
                throw AdminFailure.badArgument("The command does not name its target.")
            }
            let pending = try waiting {
                try await roles.request(command.purpose, of: command.subject)
            }
            return try show(pending, roles)
        }
        if rule.action == .eraseRooms {
            let room = try request.arguments.decode(RoomRequest.self).room()
            return try show(waiting { try await roles.requestErasure(room: room) }, roles)
        }
        let name = try request.arguments.decode(UserDeactivateRequest.self).name
        return try show(waiting { try await roles.requestErasure(user: name) }, roles)
    }

    func listApprovals(by caller: AdminCaller) throws -> ApprovalListResponse {
        let roles = roles(caller)
        let all = try waiting { try await roles.approvals() }
        return ApprovalListResponse(approvals: all.map(Self.response))
    }

    func showApproval(
        _ request: IDRequest,
        by caller: AdminCaller
    ) throws -> ApprovalResponse {
        try show(approval(request.id, by: caller), roles(caller))
    }

    func cancelApproval(
        _ request: IDRequest,
        by caller: AdminCaller
    ) throws -> IDResponse {
        let (roles, pending) = (roles(caller), try approval(request.id, by: caller))
        try waiting { try await roles.cancel(pending) }
        return IDResponse(id: pending.id, state: "cancelled")
    }

    /// Approves a request, and performs it if it is an erasure.
    func approve(
        _ request: ApproveRequest,
        by caller: AdminCaller,
        _ progress: (JSONValue) -> Void
    ) throws -> ApproveResponse {
        let (roles, pending) = (roles(caller), try approval(request.id, by: caller))
        let approved = try waiting { try await roles.approve(pending, of: request.target) }
        var response = ApproveResponse(id: pending.id)
        guard approved.row.isErasure else {
            response.nextStep = Self.repeatInstruction(approved.row)
            return response
        }
        let tracked = try trackingErasure(progress) {
            try await roles.execute(approved)
        }
        guard let (erasure, files) = tracked else {
            response.erasure = Self.deferredErasure
            return response
        }
        response.erased = request.target
        response.erasure = erasure.state
        response.pendingNodes = erasure.pendingNodes
        (response.keptFiles, response.quarantinedFiles, response.nextStep) = files.fields
        return response
    }

    private func approval(
        _ id: String,
        by caller: AdminCaller
    ) throws -> PendingApproval {
        let roles = roles(caller)
        return try waiting { try await roles.approval(id) }
    }

    private func show(
        _ pending: PendingApproval,
        _ roles: RoleAdministration
    ) throws -> ApprovalResponse {
        let row = pending.row
        var response = Self.response(for: pending)
        guard !row.isApproved, let requester = row.requester else {
            response.nextStep =
                row.isErasure
                ? "The server completes the erasure, unless a legal hold defers it."
                : Self.repeatInstruction(row)
            return response
        }
        let approvers = try waiting { try await roles.approvers(for: row) }
        let mayDecide = try waiting { try await roles.allowsSelfApproval(of: row) }
        let instruction =
            if !approvers.isEmpty {
                "One of the approvers must run"
            } else if mayDecide {
                "There is no eligible approver. After \(utc(row.dueAt)), \(requester) can run"
            } else {
                "There is no eligible approver. Ask root on a node to run"
            }
        let target = row.subject.raw.split(separator: "'", omittingEmptySubsequences: false)
            .joined(separator: "'\\''")
        response.approvers = approvers.map(\.raw)
        response.nextStep =
            (row.isErasure ? "" : "After the approval: \(Self.repeatInstruction(row)) ")
            + "\(instruction): warbler approval approve \(pending.id) '\(target)'"
        return response
    }

    private static func repeatInstruction(_ row: ApprovalRow) -> String {
        "\(row.requester?.raw ?? "The requester") must run the same command again."
    }

    private static func response(for pending: PendingApproval) -> ApprovalResponse {
        let row = pending.row
        let action =
            switch row.purpose {
            case .erasure: "erasure"
            case .selfErasure: "self-service erasure"
            case .command(let text, _, _): text
            }
        return ApprovalResponse(
            id: pending.id,
            action: action,
            target: row.subject.raw,
            state: row.isApproved ? .approved : .pending,
            requestedBy: row.requester?.raw ?? "server",
            requestedAt: Int64(row.requestedAt.milliseconds),
            expiresAt: row.neverExpires ? nil : Int64(row.expiresAt.milliseconds)
        )
    }
}
