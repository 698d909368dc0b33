package import AuditLog
package import Primitives

/// An action to record in the audit log, before it is encrypted into an `AuditEntry`. It must never
/// contain a password, a token or message text.
package struct AuditEvent: Hashable, Sendable {
    /// The outcome of an audited action.
    package enum Outcome: String, Sendable {
        /// The action started, and a later entry records its outcome.
        case begun = "started"
        case done = "succeeded"
        case failed
        case refused = "denied"
    }

    /// The name of the action as noun and verb, such as `user.lock`.
    package var action: String
    package var outcome: Outcome
    /// A user ID or `unix:NAME`, or nil for the server itself and for unauthenticated callers.
    package var actor: ByteString?
    /// The role in which the actor acted. A role marks the action as privileged, so the actor's
    /// identity is retained for longer and survives erasure of the actor.
    package var role: String?
    package var approver: ByteString?
    package var address: String?
    package var device: ByteString?
    /// The user or object that the action affected.
    package var subject: ByteString?
    /// Details that remain readable permanently, and therefore must not contain personal data.
    package var details: [AuditDetail]
    /// Personal details, which are encrypted together with the subject.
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

    /// Returns a copy with a different outcome and additional details.
    package func with(_ outcome: Outcome, _ more: [AuditDetail] = []) -> AuditEvent {
        var event = self
        event.outcome = outcome
        event.details += more
        return event
    }
}

/// An audit event together with the key IDs from other partitions that a leader needs to create its
/// audit entry.
package struct AuditEntryDraft: Hashable, Sendable {
    package var event: AuditEvent
    package var month: MonthKeys
    /// The IDs of the actor's and the subject's user keys. An ID is 0 if the account does not
    /// exist, or does not exist yet.
    package var actorKey: UInt64
    package var subjectKey: UInt64

    package init(
        _ event: AuditEvent,
        month: MonthKeys,
        actorKey: UInt64 = 0,
        subjectKey: UInt64 = 0
    ) {
        self.event = event
        self.month = month
        self.actorKey = actorKey
        self.subjectKey = subjectKey
    }

    package func encode(into writer: inout ByteWriter) {
        event.encode(into: &writer)
        month.encode(into: &writer)
        writer.varint(actorKey)
        writer.varint(subjectKey)
    }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        event = try AuditEvent(from: &reader)
        month = try MonthKeys(from: &reader)
        actorKey = try reader.varint()
        subjectKey = try reader.varint()
    }
}

extension AuditEvent {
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
        guard let outcome = AuditEvent.Outcome(rawValue: try reader.string()) else {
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
