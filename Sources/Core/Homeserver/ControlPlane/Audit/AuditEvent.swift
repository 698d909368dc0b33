package import AuditLog
package import Primitives

extension AuditEvent {
    /// The outcome of an audited action.
    package enum Outcome: String, Sendable {
        /// The action started, and a later entry records its outcome.
        case begun = "started"
        case done = "succeeded"
        case failed
        case refused = "denied"
    }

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

extension AuditDetail {
    func encode(into writer: inout ByteWriter) {
        writer.string(name)
        writer.string(value)
    }

    init(from reader: inout ByteReader) throws(DecodeError) {
        self.init(try reader.string(), try reader.string())
    }
}
