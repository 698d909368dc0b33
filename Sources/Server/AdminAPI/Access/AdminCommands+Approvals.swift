import Accounts
import AdminDefinitions
import AdminProtocol
import Homeserver
import MatrixModel
import NodeRuntime
import Primitives
import Platform

/// Erasures that wait for a second person.
extension AdminCommands {
    /// In place of the command that would erase.
    func askForApproval(
        _ request: AdminRequest,
        _ rule: CommandRule
    ) throws(AdminFailure) -> AdminValue {
        let roles = roles(request.person)
        if rule.action == .eraseRooms {
            let room = try request.arguments.decode(RoomRequest.self).room()
            return try show(waiting { try await roles.askToErase(room: room) }, roles)
        }
        let name = try request.arguments.decode(UserDeactivateRequest.self).name
        return try show(waiting { try await roles.askToErase(person: name) }, roles)
    }

    func listApprovals(by caller: AdminCaller) throws(AdminFailure) -> AdminValue {
        let roles = roles(caller.person)
        let all = try waiting { try await roles.erasures() }
        return ["approvals": .array(all.map { .object(Self.members(of: $0)) })]
    }

    func showApproval(
        _ request: IDRequest,
        by caller: AdminCaller
    ) throws(AdminFailure) -> AdminValue {
        try show(erasure(request.id, by: caller), roles(caller.person))
    }

    func cancelApproval(
        _ request: IDRequest,
        by caller: AdminCaller
    ) throws(AdminFailure) -> AdminValue {
        let (roles, asked) = (roles(caller.person), try erasure(request.id, by: caller))
        try waiting { try await roles.cancel(asked) }
        return ["id": .string(asked.id), "state": "cancelled"]
    }

    /// Where it breaks off, the erasure stays listed, and the same again finishes it.
    func approve(
        _ request: ApproveRequest,
        by caller: AdminCaller,
        _ progress: (AdminValue) -> Void
    ) throws(AdminFailure) -> AdminValue {
        let (roles, asked) = (roles(caller.person), try erasure(request.id, by: caller))
        let shown = request.target
        try waiting { try await roles.approve(asked, of: shown) }
        let (_, erasure) = try followingErasure(progress) { () throws(AdminFailure) in
            try waiting { try await roles.carryOut(asked) }
        }
        return .object(
            [.init("id", .string(asked.id)), .init("erased", .string(shown))] + erasure.members
        )
    }

    private func erasure(
        _ id: String,
        by caller: AdminCaller
    ) throws(AdminFailure) -> WaitingErasure {
        let roles = roles(caller.person)
        return try waiting { try await roles.erasure(id) }
    }

    private func show(
        _ asked: WaitingErasure,
        _ roles: RoleAdministration
    ) throws(AdminFailure) -> AdminValue {
        let others = try waiting { try await roles.secondPeople(for: asked.row) }
        let who =
            others.isEmpty
            ? """
            There is no eligible approver. After \(utc(asked.row.dueAt)), \
            \(asked.row.asker) can run
            """
            : "One of the approvers must run"
        let more: [AdminValue.Member] = [
            .init("approvers", .array(others.map { .string($0.raw) })),
            .init(
                "next_step",
                .string("\(who): warbler approval approve \(asked.id) '\(asked.row.subject)'")
            ),
        ]
        return .object(Self.members(of: asked) + more)
    }

    private static func members(of asked: WaitingErasure) -> [AdminValue.Member] {
        [
            .init("id", .string(asked.id)), .init("target", .string(asked.row.subject.raw)),
            .init("state", asked.row.isApproved ? "approved" : "pending"),
            .init("requested_by", .string(asked.row.asker.raw)),
            .init("requested_at", .integer(Int64(asked.row.askedAt.milliseconds))),
            .init("expires_at", .integer(Int64(asked.row.expiresAt.milliseconds))),
        ]
    }
}
