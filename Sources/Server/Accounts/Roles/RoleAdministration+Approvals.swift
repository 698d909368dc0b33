import AuditLog
import Encryption
import GatewayCore
package import Homeserver
package import MatrixModel
import Primitives
import Reading

/// An erasure that waits.
package struct WaitingErasure: Sendable {
    package let id: String
    package let row: ErasureRow
}

/// Erasing somebody else, or a room, takes two people, or one and a day.
extension RoleAdministration {
    /// The oldest first.
    package func erasures() async throws -> [WaitingErasure] {
        let now = gateway.time
        return try await gateway.reading.latestAccess().erasures().filter { $0.row.expiresAt > now }
            .map { WaitingErasure(id: $0.id, row: $0.row) }.sorted {
                $0.row.askedAt < $1.row.askedAt
            }
    }

    package func erasure(_ id: String) async throws -> WaitingErasure {
        guard let found = try await erasures().first(where: { $0.id == id }) else {
            throw MatrixError.noSuchApproval
        }
        return found
    }

    package func askToErase(person name: String) async throws -> WaitingErasure {
        try await ask(ByteString(AccountAdministration(accounts).find(name).userID))
    }

    package func askToErase(room roomID: RoomID) async throws -> WaitingErasure {
        guard try await gateway.reading.latest([roomID]).room(roomID) != nil else {
            throw MatrixError.notFound("Room \(roomID) does not exist.")
        }
        return try await ask(ByteString(roomID))
    }

    /// All who could take it back are told.
    private func ask(_ subject: ByteString) async throws -> WaitingErasure {
        let new = hexadecimal(gateway.node.random(6))
        guard case .text(let id) = try await advance(.ask, new, subject) else {
            throw MatrixError.internalError
        }
        let waiting = try await erasure(id)
        for holder in try await entitled(to: waiting.row) where id == new {
            accounts.tell(holder.userID, .erasureAsked, about: "warbler approval show \(id)")
        }
        return waiting
    }

    /// Who may approve it.
    package func secondPeople(for row: ErasureRow) async throws -> [UserID] {
        var found: [UserID] = []
        for holder in try await entitled(to: row) where ByteString(holder.userID) != row.subject {
            if try await doubt(about: holder, row) == nil { found.append(holder.userID) }
        }
        return found
    }

    /// From here on it cannot be taken back. `carryOut` follows.
    /// - Parameter shown: what the actor believes it to be.
    package func approve(_ waiting: WaitingErasure, of shown: String) async throws {
        try MatrixError.checkKey(shown, "The subject of an erasure")
        let row = waiting.row
        let subject = try await subject(of: row)
        let own = try await require(row.action, on: subject).holder
        // It holds no longer than the right of who asked.
        let asker = try await gateway.holder(row.asker).loggedInAnew
        let verdict = Access.decide(.desk(asker), row.action, on: subject)
        guard verdict.answer != .no else {
            throw AccessRefusal(
                reason: "The requester no longer has permission for this erasure. \(verdict.reason)"
            )
        }
        if actor == row.asker {
            let others = try await secondPeople(for: row)
            guard others.isEmpty else {
                throw AccessRefusal(
                    reason:
                        """
                        You cannot approve your own request. Ask one of these approvers: \
                        \(others.map(\.raw).joined(separator: ", ")).
                        """
                )
            }
        } else if let own, let doubt = try await doubt(about: own, row) {
            throw AccessRefusal(
                reason:
                    "You are not an independent approver for requests by \(row.asker): \(doubt)."
            )
        }
        try await advance(.approve, waiting.id, ByteString(shown))
    }

    package func cancel(_ waiting: WaitingErasure) async throws {
        if actor != waiting.row.asker {
            try await require(waiting.row.action, on: subject(of: waiting.row))
        }
        try await advance(.cancel, waiting.id, waiting.row.subject)
    }

    /// In the record it is the act of who asked, on the approval of who acts now.
    package func carryOut(_ waiting: WaitingErasure) async throws {
        let (row, isRoom) = (waiting.row, waiting.row.action == .eraseRooms)
        let act = AuditAct(
            isRoom ? "keys.shred-room" : "user.deactivate",
            actor: row.asker,
            role: gateway.role(of: row.asker).name,
            approver: actor == row.asker ? nil : AuditScope.act?.actor,
            subject: row.subject,
            details: [AuditDetail("approval", waiting.id)]
        )
        try await AuditScope.recording(act) {
            if isRoom {
                return try await RoomAdministration(gateway).shred(RoomID(trusted: row.subject.raw))
            }
            _ = try await AccountAdministration(accounts).deactivate(row.subject.raw, erase: true)
        }
        try await advance(.finish, waiting.id, row.subject)
    }

    @discardableResult
    private func advance(
        _ step: AdvanceErasure.Step,
        _ id: String,
        _ subject: ByteString
    ) async throws -> CommandAnswer {
        let command = AdvanceErasure(
            step,
            id: id,
            subject: subject,
            by: actor,
            at: gateway.time
        )
        // What it ends has its own lines.
        var act = step == .finish ? nil : AuditScope.act
        act?.subject = subject
        return try await AuditScope.recording(act) {
            try await gateway.perform(.advanceErasure(command), in: .control)
        }
    }

    private func subject(of row: ErasureRow) async throws -> RoleHolder? {
        row.action == .eraseUsers ? try await gateway.holder(UserID(trusted: row.subject.raw)) : nil
    }

    /// All who could ask for the same, if need be after a new login.
    private func entitled(to row: ErasureRow) async throws -> [RoleHolder] {
        let subject = try await subject(of: row)
        return try await gateway.holders { $0.isPrivileged }.filter {
            Access.decide(.desk($0.loggedInAnew), row.action, on: subject).answer != .no
        }
    }

    private func doubt(about holder: RoleHolder, _ row: ErasureRow) async throws -> String? {
        let asker = try await gateway.holder(row.asker)
        let view = try await gateway.reading.latestAccess()
        return try Patronage(of: holder, rows: view.roleRow)
            .doubt(about: Patronage(of: asker, rows: view.roleRow), now: gateway.time)
    }
}
