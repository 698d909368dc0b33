package import MatrixModel
package import Primitives

/// Takes an erasure that needs approval one step on. Answers with its ID.
package struct AdvanceErasure: CommandPayload {
    package enum Step: UInt8, Sendable {
        case ask = 1
        /// By a second person; or by who asked, when the day is over.
        case approve = 2
        case cancel = 3
        /// It is erased.
        case finish = 4
    }

    /// Of one person.
    package static let waitingMax = 100

    package var step: Step
    package var id: String
    /// As it was shown to who acts.
    package var subject: ByteString
    /// Nil for the local socket.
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
    package var relieves: Bool { true }
    package static var isUrgent: Bool { true }

    package func decide(
        in decider: inout Decider,
        _ context: DecisionContext
    ) throws -> Decision {
        let now = min(time, context.now)
        let all = try decider.rows.erasures()
        let waiting = all.filter { $0.row.expiresAt > now }
        func set(_ row: ErasureRow?) -> Decision {
            let expired = all.filter { $0.row.expiresAt <= now }.map {
                ErasureSet(id: $0.id, row: nil)
            }
            return .append(
                (expired + [ErasureSet(id: id, row: row)]).map(Fact.erasureSet),
                .text(id)
            )
        }
        switch (step, waiting.first { $0.id == id }?.row) {
        case (.ask, nil):
            guard let actor else {
                return .rejected(.invalidParam("The local admin socket needs no approval."))
            }
            let own = waiting.filter { $0.row.asker == actor }
            if let same = own.first(where: { $0.row.subject == subject }) {
                return .repeated(.text(same.id), after: .zero)
            }
            guard own.count < Self.waitingMax else {
                return .rejected(
                    .forbidden(
                        """
                        You already have \(Self.waitingMax) pending erasure requests. Have some \
                        approved or cancel them.
                        """
                    )
                )
            }
            return set(
                ErasureRow(
                    subject: subject,
                    asker: actor,
                    askedAt: max(time, context.recordTime)
                )
            )
        case (.ask, _?): return .rejected(.changedMeanwhile)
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
            guard actor != row.asker || now >= row.dueAt else {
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
