package import MatrixModel
package import Primitives

/// A command that advances an erasure request through two-person approval. Its result is the
/// request ID.
package struct AdvanceErasure: CommandPayload {
    /// A transition in the life cycle of an erasure request.
    package enum Step: UInt8, Sendable {
        case request = 1
        /// Approval by a second user, or by the requester after 24 hours.
        case approve = 2
        case cancel = 3
        /// The erasure is complete.
        case finish = 4
    }

    /// The maximum number of pending requests for each user.
    package static let pendingMax = 100

    package var step: Step
    package var id: String
    /// The user ID or room ID to erase, as it was shown to the actor.
    package var subject: ByteString
    /// The user who performs the step, or nil for the local admin socket.
    package var actor: UserID?
    /// The time on the node that received the request. The decision uses this time or the
    /// leader's, whichever makes the wait longer.
    package var time: WallTime

    package init(
        _ step: Step,
        id: String,
        subject: ByteString,
        by actor: UserID?,
        at time: WallTime
    ) {
        self.step = step
        self.id = id
        self.subject = subject
        self.actor = actor
        self.time = time
    }

    package static var kind: UInt8 { 141 }

    package func encode(into writer: inout ByteWriter) {
        writer.u8(step.rawValue)
        writer.string(id)
        writer.string(subject)
        writer.string(actor?.raw ?? "")
        writer.varint(time)
    }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        let number = try reader.u8()
        guard let step = Step(rawValue: number) else { throw .unknownKind(UInt64(number)) }
        self.step = step
        id = try reader.string()
        subject = try reader.string()
        let name: String = try reader.string()
        actor = name.isEmpty ? nil : UserID(trusted: name)
        time = try reader.wallTime()
    }

    package var scopes: [ByteString] { ["erasures"] }
    package var isAllowedOnLowDisk: Bool { true }
    package static var isUrgent: Bool { true }

    package func decide(
        in decider: inout Decider,
        _ context: DecisionContext
    ) throws -> Decision {
        let now = min(time, context.now)
        let all = try decider.rows.erasures()
        let pending = all.filter { $0.row.expiresAt > now }
        func set(_ row: ErasureRow?) -> Decision {
            let expired = all.filter { $0.row.expiresAt <= now }.map {
                ErasureSet(id: $0.id, row: nil)
            }
            return .append(
                (expired + [ErasureSet(id: id, row: row)]).map(Fact.erasureSet),
                .text(id)
            )
        }
        switch (step, pending.first { $0.id == id }?.row) {
        case (.request, nil):
            guard let actor else {
                return .rejected(.invalidParam("The local admin socket needs no approval."))
            }
            let own = pending.filter { $0.row.requester == actor }
            if let same = own.first(where: { $0.row.subject == subject }) {
                return .repeated(.text(same.id), after: .zero)
            }
            guard own.count < Self.pendingMax else {
                return .rejected(
                    .forbidden(
                        """
                        You already have \(Self.pendingMax) pending erasure requests. Have some \
                        approved or cancel them.
                        """
                    )
                )
            }
            return set(
                ErasureRow(
                    subject: subject,
                    requester: actor,
                    requestedAt: max(time, context.logTime)
                )
            )
        case (.request, _?): return .rejected(.changedMeanwhile)
        case (.finish, nil): return .repeated(.text(id), after: .zero)
        case (.finish, _?): return set(nil)
        case (_, nil): return .rejected(.noSuchApproval)
        case (.cancel, let row?):
            return row.isApproved
                ? .rejected(.forbidden("The request was already approved and cannot be cancelled."))
                : set(nil)
        case (.approve, var row?):
            guard row.subject == subject else {
                return .rejected(
                    .forbidden(
                        """
                        The user or room ID does not match the request. Check it with `warbler \
                        approval show`.
                        """
                    )
                )
            }
            guard actor != row.requester || now >= row.dueAt else {
                return .rejected(
                    .forbidden("You can approve your own request only after 24 hours.")
                )
            }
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
