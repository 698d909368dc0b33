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
    package var actor: ByteString?
    /// In which the actor did it. With one it is a privileged act: who did it is known for longer, and also once they
    /// are erased.
    package var role: String?
    package var approver: ByteString?
    package var address: String?
    package var device: ByteString?
    /// Whom or what it was about.
    package var subject: ByteString?
    /// Readable for ever: nothing personal.
    package var details: [AuditDetail]
    /// Sealed with the subject.
    package var personal: [AuditDetail] = []

    package init(
        _ action: String,
        _ outcome: Outcome = .done,
        actor: (any ByteStringRepresentable)? = nil,
        role: String? = nil,
        approver: (any ByteStringRepresentable)? = nil,
        address: String? = nil,
        device: (any ByteStringRepresentable)? = nil,
        subject: (any ByteStringRepresentable)? = nil,
        details: [AuditDetail] = []
    ) {
        self.action = action
        self.outcome = outcome
        self.actor = actor.map { ByteString($0) }
        self.role = role
        self.approver = approver.map { ByteString($0) }
        self.address = address
        self.device = device.map { ByteString($0) }
        self.subject = subject.map { ByteString($0) }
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
        for text in [actor?.raw, role, approver?.raw, address, device?.raw, subject?.raw] {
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
            actor: try reader.optionalString() as ByteString?,
            role: try reader.optionalString(),
            approver: try reader.optionalString() as ByteString?,
            address: try reader.optionalString(),
            device: try reader.optionalString() as ByteString?,
            subject: try reader.optionalString() as ByteString?,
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
