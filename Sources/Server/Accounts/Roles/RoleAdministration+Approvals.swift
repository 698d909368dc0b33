import AuditLog
import Encryption
import GatewayCore
package import Homeserver
package import MatrixModel
import Primitives
import Queries

/// An erasure request that is waiting for approval.
package struct PendingErasure: Sendable {
    package let id: String
    package let row: ErasureRow
}

/// Two-person approval of erasures. Erasing another user or a room requires a second administrator,
/// or a wait of one day if there is none.
extension RoleAdministration {
    /// Returns the unexpired erasure requests, oldest first.
    package func erasures() async throws -> [PendingErasure] {
        let now = gateway.time
        return try await gateway.reading.latestAccess().erasures().filter { $0.row.expiresAt > now }
            .map { PendingErasure(id: $0.id, row: $0.row) }.sorted {
                $0.row.requestedAt < $1.row.requestedAt
            }
    }

    package func erasure(_ id: String) async throws -> PendingErasure {
        guard let found = try await erasures().first(where: { $0.id == id }) else {
            throw MatrixError.noSuchApproval
        }
        return found
    }

    package func requestErasure(user name: String) async throws -> PendingErasure {
        try await submitRequest(ByteString(AccountAdministration(accounts).find(name).userID))
    }

    package func requestErasure(room roomID: RoomID) async throws -> PendingErasure {
        guard try await gateway.reading.latest([roomID]).room(roomID) != nil else {
            throw MatrixError.notFound("Room \(roomID) does not exist.")
        }
        return try await submitRequest(ByteString(roomID))
    }

    /// Creates an erasure request and notifies all users who could cancel it.
    private func submitRequest(_ subject: ByteString) async throws -> PendingErasure {
        let new = hexadecimal(gateway.node.random(6))
        guard case .text(let id) = try await advance(.request, new, subject) else {
            throw MatrixError.internalError
        }
        let pending = try await erasure(id)
        for holder in try await permittedHolders(to: pending.row) where id == new {
            accounts.notify(holder.userID, .erasureRequested, about: "warbler approval show \(id)")
        }
        return pending
    }

    /// Returns the users who may approve an erasure request.
    package func approvers(for row: ErasureRow) async throws -> [UserID] {
        var found: [UserID] = []
        for holder in try await permittedHolders(to: row)
        where ByteString(holder.userID) != row.subject {
            if try await conflictOfInterest(about: holder, row) == nil {
                found.append(holder.userID)
            }
        }
        return found
    }

    /// Approves an erasure, after which it cannot be cancelled. The caller then calls `execute`.
    ///
    /// - Parameter expectedSubject: The user or room that the actor intends to erase.
    package func approve(_ pending: PendingErasure, of expectedSubject: String) async throws {
        try MatrixError.checkKey(expectedSubject, "The subject of an erasure")
        let row = pending.row
        let subject = try await subject(of: row)
        let actorHolder = try await require(row.action, on: subject).holder
        // A request is valid only while its requester still has the permission.
        let requester = try await gateway.holder(row.requester).afterReauthentication
        let decision = Access.decide(.remoteCLI(requester), row.action, on: subject)
        guard decision.outcome != .no else {
            throw PermissionDenied(
                reason:
                    "The requester no longer has permission for this erasure. \(decision.reason)"
            )
        }
        if actor == row.requester {
            let others = try await approvers(for: row)
            guard others.isEmpty else {
                throw PermissionDenied(
                    reason:
                        """
                        You cannot approve your own request. Ask one of these approvers: \
                        \(others.map(\.raw).joined(separator: ", ")).
                        """
                )
            }
        } else if let actorHolder,
            let conflictOfInterest = try await conflictOfInterest(about: actorHolder, row)
        {
            throw PermissionDenied(
                reason:
                    "You are not an independent approver for requests by \(row.requester): \(conflictOfInterest)."
            )
        }
        try await advance(.approve, pending.id, ByteString(expectedSubject))
    }

    package func cancel(_ pending: PendingErasure) async throws {
        if actor != pending.row.requester {
            try await require(pending.row.action, on: subject(of: pending.row))
        }
        try await advance(.cancel, pending.id, pending.row.subject)
    }

    /// Performs an approved erasure. The audit entry names the requester as the actor and the
    /// current actor as the approver.
    package func execute(_ pending: PendingErasure) async throws {
        let (row, isRoom) = (pending.row, pending.row.action == .eraseRooms)
        let event = AuditEvent(
            isRoom ? "keys.shred-room" : "user.deactivate",
            actor: row.requester,
            role: gateway.role(of: row.requester).name,
            approver: actor == row.requester ? nil : AuditScope.event?.actor,
            subject: row.subject,
            details: [AuditDetail("approval", pending.id)]
        )
        try await AuditScope.recording(event) {
            if isRoom {
                return try await RoomAdministration(gateway).shred(RoomID(trusted: row.subject.raw))
            }
            _ = try await AccountAdministration(accounts).deactivate(row.subject.raw, erase: true)
        }
        try await advance(.finish, pending.id, row.subject)
    }

    @discardableResult
    private func advance(
        _ step: AdvanceErasure.Step,
        _ id: String,
        _ subject: ByteString
    ) async throws -> CommandResult {
        let command = AdvanceErasure(
            step,
            id: id,
            subject: subject,
            by: actor,
            at: gateway.time
        )
        // The final step is not audited, because the erasure has its own audit entries.
        var event = step == .finish ? nil : AuditScope.event
        event?.subject = subject
        return try await AuditScope.recording(event) {
            try await gateway.perform(.advanceErasure(command), in: .control)
        }
    }

    private func subject(of row: ErasureRow) async throws -> RoleHolder? {
        row.action == .eraseUsers ? try await gateway.holder(UserID(trusted: row.subject.raw)) : nil
    }

    /// Returns the users who could request the same erasure, if necessary after logging in again.
    private func permittedHolders(to row: ErasureRow) async throws -> [RoleHolder] {
        let subject = try await subject(of: row)
        return try await gateway.holders { $0.isPrivileged }.filter {
            Access.decide(.remoteCLI($0.afterReauthentication), row.action, on: subject).outcome
                != .no
        }
    }

    /// Returns the reason why `holder` is not independent of the requester, or nil if `holder` may
    /// approve.
    private func conflictOfInterest(
        about holder: RoleHolder,
        _ row: ErasureRow
    ) async throws -> String? {
        let requester = try await gateway.holder(row.requester)
        let view = try await gateway.reading.latestAccess()
        return try ProvisioningChain(of: holder, rows: view.roleRow)
            .independenceProblem(
                about: ProvisioningChain(of: requester, rows: view.roleRow),
                now: gateway.time
            )
    }
}
