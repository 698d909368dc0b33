import Accounts
import AdminDefinitions
import AdminProtocol
import Homeserver
import MatrixModel
import NodeRuntime
import Primitives
import Platform

/// The commands for erasures that need two-person approval.
extension AdminCommands {
    /// Creates an approval request instead of running an erasure command.
    func requestApproval(
        _ request: AdminRequest,
        _ rule: CommandRule
    ) throws(AdminFailure) -> AdminValue {
        let roles = roles(request.remoteUser)
        if rule.action == .eraseRooms {
            let room = try request.arguments.decode(RoomRequest.self).room()
            return try show(waiting { try await roles.requestErasure(room: room) }, roles)
        }
        let name = try request.arguments.decode(UserDeactivateRequest.self).name
        return try show(waiting { try await roles.requestErasure(user: name) }, roles)
    }

    func listApprovals(by caller: AdminCaller) throws(AdminFailure) -> AdminValue {
        let roles = roles(caller.remoteUser)
        let all = try waiting { try await roles.erasures() }
        return ["approvals": .array(all.map { .object(Self.members(of: $0)) })]
    }

    func showApproval(
        _ request: IDRequest,
        by caller: AdminCaller
    ) throws(AdminFailure) -> AdminValue {
        try show(erasure(request.id, by: caller), roles(caller.remoteUser))
    }

    func cancelApproval(
        _ request: IDRequest,
        by caller: AdminCaller
    ) throws(AdminFailure) -> AdminValue {
        let (roles, pending) = (roles(caller.remoteUser), try erasure(request.id, by: caller))
        try waiting { try await roles.cancel(pending) }
        return ["id": .string(pending.id), "state": "cancelled"]
    }

    /// Approves an erasure and performs it. If the command is interrupted, the erasure stays
    /// listed, and repeating the command completes it.
    func approve(
        _ request: ApproveRequest,
        by caller: AdminCaller,
        _ progress: (AdminValue) -> Void
    ) throws(AdminFailure) -> AdminValue {
        let (roles, pending) = (roles(caller.remoteUser), try erasure(request.id, by: caller))
        let target = request.target
        try waiting { try await roles.approve(pending, of: target) }
        let (_, erasure) = try trackingErasure(progress) { () throws(AdminFailure) in
            try waiting { try await roles.execute(pending) }
        }
        return .object(
            [.init("id", .string(pending.id)), .init("erased", .string(target))] + erasure.members
        )
    }

    private func erasure(
        _ id: String,
        by caller: AdminCaller
    ) throws(AdminFailure) -> PendingErasure {
        let roles = roles(caller.remoteUser)
        return try waiting { try await roles.erasure(id) }
    }

    private func show(
        _ pending: PendingErasure,
        _ roles: RoleAdministration
    ) throws(AdminFailure) -> AdminValue {
        let approvers = try waiting { try await roles.approvers(for: pending.row) }
        let instruction =
            approvers.isEmpty
            ? """
            There is no eligible approver. After \(utc(pending.row.dueAt)), \
            \(pending.row.requester) can run
            """
            : "One of the approvers must run"
        let more: [AdminValue.Member] = [
            .init("approvers", .array(approvers.map { .string($0.raw) })),
            .init(
                "next_step",
                .string(
                    "\(instruction): warbler approval approve \(pending.id) '\(pending.row.subject)'"
                )
            ),
        ]
        return .object(Self.members(of: pending) + more)
    }

    private static func members(of pending: PendingErasure) -> [AdminValue.Member] {
        [
            .init("id", .string(pending.id)), .init("target", .string(pending.row.subject.raw)),
            .init("state", pending.row.isApproved ? "approved" : "pending"),
            .init("requested_by", .string(pending.row.requester.raw)),
            .init("requested_at", .integer(Int64(pending.row.requestedAt.milliseconds))),
            .init("expires_at", .integer(Int64(pending.row.expiresAt.milliseconds))),
        ]
    }
}
