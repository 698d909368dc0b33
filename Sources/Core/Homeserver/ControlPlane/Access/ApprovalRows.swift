package import Primitives
package import Projections

extension ApprovalRow {
    /// The delay after which the requester may approve the request if there is no other approver:
    /// 24 hours.
    package static let waitMilliseconds = millisecondsPerDay
    package static let lifetimeMilliseconds = 7 * waitMilliseconds

    /// The permission that an approver needs.
    package var action: AccessAction {
        if case .command(_, let action, _) = purpose { return action }
        return subject.utf8.first == UInt8(ascii: "@") ? .eraseUsers : .eraseRooms
    }

    /// The role that an approver must be permitted to assign.
    package var assignedRole: Role? {
        if case .command(_, _, let role) = purpose { role } else { nil }
    }

    package var isErasure: Bool { purpose == .erasure || purpose == .selfErasure }
    /// Whether the erasure has started. It cannot be cancelled, and is resumed after a crash.
    package var isErasing: Bool { isErasure && isApproved }
    /// Whether the request stays until an administrator refuses it or the erasure is complete.
    package var neverExpires: Bool { isErasing || purpose == .selfErasure }

    package var dueAt: WallTime { requestedAt.adding(milliseconds: Self.waitMilliseconds) }
    package var expiresAt: WallTime {
        neverExpires ? .distantFuture : requestedAt.adding(milliseconds: Self.lifetimeMilliseconds)
    }
}

extension ApprovalRow.Purpose {
    /// The purpose without the comment that may end a command. A comment starts with `#` and
    /// contains no `"`, so a quoted argument cannot imitate one.
    package var withoutComment: Self {
        guard case .command(let text, let action, let role) = self,
            let start = text.utf8.lastIndex(where: "#\"".utf8.contains),
            text.utf8[start...].starts(with: "# ".utf8)
        else { return self }
        let command = String(decoding: text.utf8[..<start].dropLast(), as: UTF8.self)
        return .command(command, action, assigning: role)
    }
}

extension StateKeys {
    func approval(_ id: String) -> RowKey<ApprovalRow> { RowKey(key(.approval).last(id)) }
    var approvals: RowPrefix<ApprovalRow> { RowPrefix(key(.approval)) }
}

extension StateReader {
    /// Returns all approval requests, possibly including expired ones.
    package func approvals() throws -> [(id: String, row: ApprovalRow)] {
        try named(keys.approvals, as: ByteString.self).map { (id: $0.name.raw, row: $0.row) }
    }
}

extension ApprovalSet {
    package var restoreRule: RestoreRule { .cancelApproval(self) }

    package func key(in keys: StateKeys) -> RowKey<ApprovalRow> { keys.approval(id) }
}
