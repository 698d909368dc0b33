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
    ) throws(AdminFailure) -> ApprovalResponse {
        let roles = roles(request.remoteUser)
        if rule.action == .eraseRooms {
            let room = try request.arguments.decode(RoomRequest.self).room()
            return try show(waiting { try await roles.requestErasure(room: room) }, roles)
        }
        let name = try request.arguments.decode(UserDeactivateRequest.self).name
        return try show(waiting { try await roles.requestErasure(user: name) }, roles)
    }

    func listApprovals(by caller: AdminCaller) throws(AdminFailure) -> ApprovalListResponse {
        let roles = roles(caller.remoteUser)
        let all = try waiting { try await roles.erasures() }
        return ApprovalListResponse(approvals: all.map(Self.response))
    }

    func showApproval(
        _ request: IDRequest,
        by caller: AdminCaller
    ) throws(AdminFailure) -> ApprovalResponse {
        try show(erasure(request.id, by: caller), roles(caller.remoteUser))
    }

    func cancelApproval(
        _ request: IDRequest,
        by caller: AdminCaller
    ) throws(AdminFailure) -> IDResponse {
        let (roles, pending) = (roles(caller.remoteUser), try erasure(request.id, by: caller))
        try waiting { try await roles.cancel(pending) }
        return IDResponse(id: pending.id, state: "cancelled")
    }

    /// Approves an erasure and performs it. If the command is interrupted, the erasure stays
    /// listed, and repeating the command completes it.
    func approve(
        _ request: ApproveRequest,
        by caller: AdminCaller,
        _ progress: (AdminValue) -> Void
    ) throws(AdminFailure) -> ApproveResponse {
        let (roles, pending) = (roles(caller.remoteUser), try erasure(request.id, by: caller))
        let target = request.target
        try waiting { try await roles.approve(pending, of: target) }
        let (_, erasure) = try trackingErasure(progress) { () throws(AdminFailure) in
            try waiting { try await roles.execute(pending) }
        }
        return ApproveResponse(
            id: pending.id,
            erased: target,
            erasure: erasure.state,
            pendingNodes: erasure.pendingNodes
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
    ) throws(AdminFailure) -> ApprovalResponse {
        let approvers = try waiting { try await roles.approvers(for: pending.row) }
        let instruction =
            approvers.isEmpty
            ? """
            There is no eligible approver. After \(utc(pending.row.dueAt)), \
            \(pending.row.requester) can run
            """
            : "One of the approvers must run"
        var response = Self.response(for: pending)
        response.approvers = approvers.map(\.raw)
        response.nextStep =
            "\(instruction): warbler approval approve \(pending.id) '\(pending.row.subject)'"
        return response
    }

    private static func response(for pending: PendingErasure) -> ApprovalResponse {
        ApprovalResponse(
            id: pending.id,
            target: pending.row.subject.raw,
            state: pending.row.isApproved ? "approved" : "pending",
            requestedBy: pending.row.requester.raw,
            requestedAt: Int64(pending.row.requestedAt.milliseconds),
            expiresAt: Int64(pending.row.expiresAt.milliseconds)
        )
    }
}
