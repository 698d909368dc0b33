package import AuditLog
package import Primitives

/// What somebody did, before it is a line of the record. Never a password, a token, or the text of a message.
package struct AuditAct: Hashable, Sendable {
    package enum Outcome: String, Sendable {
        /// Another line says what came of it.
        case begun = "started"
        case done = "succeeded"
        case failed
        case refused = "denied"
    }

    /// Noun and verb, as in `user.lock`.
    package var action: String
    package var outcome: Outcome
    /// A user ID, or `unix:NAME`. Nil for the server itself, and for strangers.
    package var actor: String?
    /// In which the actor did it. With one it is a privileged act: who did it is known for longer, and also once they
    /// are erased.
    package var role: String?
    package var approver: String?
    package var address: String?
    package var device: String?
    /// Whom or what it was about.
    package var subject: String?
    /// Readable for ever: nothing personal.
    package var details: [AuditDetail]
    /// Sealed with the subject.
    package var personal: [AuditDetail] = []

    package init(
        _ action: String,
        _ outcome: Outcome = .done,
        actor: String? = nil,
        role: String? = nil,
        approver: String? = nil,
        address: String? = nil,
        device: String? = nil,
        subject: String? = nil,
        details: [AuditDetail] = []
    ) {
        self.action = action
        self.outcome = outcome
        self.actor = actor
        self.role = role
        self.approver = approver
        self.address = address
        self.device = device
        self.subject = subject
        self.details = details
    }

    /// The same with another outcome.
    package func with(_ outcome: Outcome, _ more: [AuditDetail] = []) -> AuditAct {
        var act = self
        act.outcome = outcome
        act.details += more
        return act
    }
}

/// An act, and what a leader needs from other partitions to make its line.
package struct LineDraft: Hashable, Sendable {
    package var act: AuditAct
    package var month: MonthKeys
    /// IDs of their keys; 0 for who has no account, or none yet.
    package var actorKey: UInt64
    package var subjectKey: UInt64

    package init(_ act: AuditAct, month: MonthKeys, actorKey: UInt64 = 0, subjectKey: UInt64 = 0) {
        self.act = act
        self.month = month
        self.actorKey = actorKey
        self.subjectKey = subjectKey
    }

    package func encode(into writer: inout ByteWriter) {
        act.encode(into: &writer)
        month.encode(into: &writer)
        writer.varint(actorKey)
        writer.varint(subjectKey)
    }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        act = try AuditAct(from: &reader)
        month = try MonthKeys(from: &reader)
        actorKey = try reader.varint()
        subjectKey = try reader.varint()
    }
}

extension AuditAct {
    package func encode(into writer: inout ByteWriter) {
        writer.string(action)
        writer.string(outcome.rawValue)
        for text in [actor, role, approver, address, device, subject] {
            writer.optional(text)
        }
        for details in [details, personal] {
            writer.varint(details.count)
            for detail in details {
                writer.string(detail.name)
                writer.string(detail.value)
            }
        }
    }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        let action = try reader.string()
        guard let outcome = AuditAct.Outcome(rawValue: try reader.string()) else {
            throw .invalid("unknown audit outcome")
        }
        self.init(
            action,
            outcome,
            actor: try reader.optionalString(),
            role: try reader.optionalString(),
            approver: try reader.optionalString(),
            address: try reader.optionalString(),
            device: try reader.optionalString(),
            subject: try reader.optionalString(),
            details: try reader.details()
        )
        personal = try reader.details()
    }
}

extension ByteReader {
    fileprivate mutating func details() throws(DecodeError) -> [AuditDetail] {
        try list(limit: Command.itemsMax) { reader throws(DecodeError) in
            AuditDetail(try reader.string(), try reader.string())
        }
    }
}
