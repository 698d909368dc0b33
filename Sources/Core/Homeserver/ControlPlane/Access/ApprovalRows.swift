package import MatrixModel
package import Primitives
package import Projections

/// A request that needs two-person approval, or an erasure that is in progress. The subject,
/// requester and purpose of a request ID never change.
package struct ApprovalRow: Row {
    /// The action that a request asks for.
    package enum Purpose: Sendable, Hashable {
        /// An administrator's erasure of a user or room. The approval starts the erasure.
        case erasure
        /// The erasure that a user asked for when deactivating their own account.
        case selfErasure
        /// An admin command, described with its arguments. The approval lets the requester run the
        /// command once. `assigning` is the role that the command would assign.
        case command(String, AccessAction, assigning: Role?)

        /// The purpose without the comment that may end a command. A comment starts with `#` and
        /// contains no `"`, so a quoted argument cannot imitate one.
        package var withoutComment: Purpose {
            guard case .command(let text, let action, let role) = self,
                let start = text.utf8.lastIndex(where: "#\"".utf8.contains),
                text.utf8[start...].starts(with: "# ".utf8)
            else { return self }
            let command = String(decoding: text.utf8[..<start].dropLast(), as: UTF8.self)
            return .command(command, action, assigning: role)
        }

        func encode(into writer: inout ByteWriter) {
            switch self {
            case .erasure: writer.u8(1)
            case .selfErasure: writer.u8(2)
            case .command(let text, let action, let role):
                writer.u8(3)
                writer.string(text)
                writer.string(action.rawValue)
                writer.bool(role != nil)
                if let role { writer.u8(role.rawValue) }
            }
        }

        init(from reader: inout ByteReader) throws(DecodeError) {
            switch try reader.u8() {
            case 1: self = .erasure
            case 2: self = .selfErasure
            case 3:
                let text: String = try reader.string()
                let name: String = try reader.string()
                guard let action = AccessAction(rawValue: name) else {
                    throw .invalid("unknown permission")
                }
                let role: Role? = try reader.bool() ? try Role(from: &reader) : nil
                self = .command(text, action, assigning: role)
            case let number: throw .unknownKind(UInt64(number))
            }
        }
    }

    /// The delay after which the requester may approve the request if there is no other approver:
    /// 24 hours.
    package static let waitMilliseconds = millisecondsPerDay
    package static let lifetimeMilliseconds = 7 * waitMilliseconds

    /// The user, room, file, node or backup target to which the action applies.
    package var subject: ByteString
    /// Nil for an erasure that needed no approval.
    package var requester: UserID?
    package var requestedAt: WallTime
    package var isApproved = false
    package var purpose: Purpose
    /// The approver, or nil if the request is pending or was approved on the local admin socket.
    package var approver: UserID?

    package init(
        subject: ByteString,
        requester: UserID?,
        requestedAt: WallTime,
        purpose: Purpose = .erasure
    ) {
        self.subject = subject
        self.requester = requester
        self.requestedAt = requestedAt
        self.purpose = purpose
    }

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

    package func encode(into writer: inout ByteWriter) {
        writer.string(subject)
        writer.stringOrEmpty(requester)
        writer.varint(requestedAt)
        writer.bool(isApproved)
        purpose.encode(into: &writer)
        writer.stringOrEmpty(approver)
    }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        subject = try reader.string()
        requester = try reader.stringOrNil()
        requestedAt = try reader.wallTime()
        isApproved = try reader.bool()
        purpose = try Purpose(from: &reader)
        approver = try reader.stringOrNil()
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

/// A fact that records that an approval request was created, approved or removed.
package struct ApprovalSet: RowReplacement {
    package static var kind: UInt8 { 141 }
    package var restoreRule: RestoreRule { .cancelApproval(self) }
    package var id: String
    /// The new state of the request, or nil to delete it.
    package var row: ApprovalRow?

    package init(id: String, row: ApprovalRow?) {
        self.id = id
        self.row = row
    }

    package func key(in keys: StateKeys) -> RowKey<ApprovalRow> { keys.approval(id) }
}
