package import MatrixModel
package import Primitives

extension AdvanceApproval {
    /// A transition in the life cycle of a request.
    package enum Step: UInt8, Sendable {
        /// A request without an actor is approved from the start.
        case request = 1
        /// Approval by a second user, or by the requester after 24 hours.
        case approve = 2
        case cancel = 3
        /// The erasure is complete, which also ends all other requests to erase its subject.
        case finish = 4
        /// The requester uses the approval of a command, or an erasure was rejected. The step fails
        /// if the request is gone, so an approval can be used only once.
        case remove = 5
    }

    /// The maximum number of pending requests for each user.
    package static let pendingMax = 100

    package var scopes: [ByteString] { ["approvals"] }
    package var isAllowedOnLowDisk: Bool { true }
    package static var isUrgent: Bool { true }

    package func decide(
        in decider: inout Decider,
        _ context: DecisionContext
    ) throws -> Decision {
        let now = min(time, context.now)
        let all = try decider.rows.approvals()
        let pending = all.filter { $0.row.expiresAt > now }
        func set(_ row: ApprovalRow?) -> Decision {
            let obsolete = all.filter {
                let isDone = step == .finish && $0.row.isErasure && $0.row.subject == subject
                return $0.id != id && (isDone || $0.row.expiresAt <= now)
            }
            let facts =
                obsolete.map { ApprovalSet(id: $0.id, row: nil) } + [ApprovalSet(id: id, row: row)]
            return .append(facts.map(Fact.approvalSet), .text(id))
        }
        switch (step, pending.first { $0.id == id }?.row) {
        case (.request, nil):
            var row = ApprovalRow(
                subject: subject,
                requester: actor,
                requestedAt: max(time, context.logTime),
                purpose: purpose
            )
            guard actor != nil else {
                row.isApproved = true
                return set(row)
            }
            let own = pending.filter { $0.row.requester == actor }
            let same = own.first { $0.row.subject == subject && $0.row.purpose == purpose }
            if let same { return .repeated(.text(same.id), after: .zero) }
            guard own.count < Self.pendingMax || purpose == .selfErasure else {
                return .rejected(
                    .forbidden(
                        """
                        You already have \(Self.pendingMax) pending requests. Have some approved \
                        or cancelled.
                        """
                    )
                )
            }
            return set(row)
        case (.request, _?): return .rejected(.changedMeanwhile)
        case (.finish, nil): return .repeated(.text(id), after: .zero)
        case (.finish, _?), (.remove, _?): return set(nil)
        case (_, nil): return .rejected(.noSuchApproval)
        case (.cancel, let row?):
            return row.isErasing
                ? .rejected(.forbidden("The request was already approved and cannot be cancelled."))
                : set(nil)
        case (.approve, var row?):
            guard row.subject == subject else {
                return .rejected(
                    .forbidden(
                        """
                        The target does not match the request. Check it with `warbler approval \
                        show`.
                        """
                    )
                )
            }
            guard actor == nil || actor != row.requester || now >= row.dueAt else {
                return .rejected(
                    .forbidden("You can approve your own request only after 24 hours.")
                )
            }
            if !row.isApproved { row.approver = actor }
            row.isApproved = true
            return set(row)
        }
    }
}

extension MatrixError {
    package static let noSuchApproval = MatrixError.notFound(
        """
        There is no pending request with this ID. It may have been completed or cancelled, or it \
        may have expired.
        """
    )
}
