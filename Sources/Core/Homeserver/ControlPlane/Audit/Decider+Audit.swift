import AuditLog
import MatrixModel
import Primitives

/// Creates the audit entries of commands and encrypts their personal data.
extension Decider {
    /// Returns whether this node knows the state of every key that the audit entry needs.
    func canEncrypt(_ draft: AuditEntryDraft) -> Bool {
        [draft.month.names, draft.month.details, draft.actorKey, draft.subjectKey].allSatisfy {
            if $0 != 0, case .absent = keys.key($0) { false } else { true }
        }
    }

    /// Returns the fact that queues a command's audit entry. It is appended in the same log entry
    /// as the command's facts.
    mutating func auditEntry(
        _ draft: AuditEntryDraft,
        of payload: some CommandPayload,
        _ facts: [Fact],
        _ context: DecisionContext
    ) throws -> Fact {
        var draft = draft
        draft.event.details += try payload.auditDetails(in: self)
        for case .accountCreated(let new) in facts {
            if draft.event.actor == ByteString(new.userID) { draft.actorKey = new.keyID }
            if draft.event.subject == ByteString(new.userID) { draft.subjectKey = new.keyID }
        }
        // The entry lists the devices that were actually removed, not those that the request named.
        for case .devicesRemoved(let removed) in facts where draft.event.action == "logout" {
            draft.event.device = ByteString(
                Set(removed.deviceIDs).sorted().map(\.raw).joined(separator: " ")
            )
        }
        return AuditEntryAdded(auditEntry(draft, at: context.now)).queued(for: .audit)
    }

    /// Creates an audit entry from a draft, encrypting its personal data.
    mutating func auditEntry(_ draft: AuditEntryDraft, at time: WallTime) -> AuditEntry {
        func nonNilDetails(_ texts: KeyValuePairs<String, String?>) -> [AuditDetail] {
            texts.compactMap { name, text in text.map { AuditDetail(name, $0) } }
        }
        let (event, month) = (draft.event, draft.month)
        let actorDetails = nonNilDetails([
            "actor": event.actor?.raw, "approver": event.approver?.raw,
        ])
        let originDetails = nonNilDetails(["address": event.address, "device": event.device?.raw])
        let subjectDetails = nonNilDetails(["subject": event.subject?.raw]) + event.personal
        // Without an actor, as after a mistyped password, the address may well belong to the
        // subject, so the subject's key protects it.
        let source = event.actor == nil ? draft.subjectKey : draft.actorKey
        let parts = [
            event.role == nil
                ? part(.actor, actorDetails, month.details, draft.actorKey)
                : part(.actor, actorDetails, month.names, 0),
            part(.address, originDetails, month.details, source),
            part(.subject, subjectDetails, month.details, draft.subjectKey),
        ]
        return AuditEntry(
            time: time,
            action: event.action,
            outcome: event.outcome.rawValue,
            details: nonNilDetails(["role": event.role]) + event.details,
            sealed: parts.compactMap { $0 }
        )
    }

    private mutating func part(
        _ kind: SealedPart.Kind,
        _ details: [AuditDetail],
        _ month: UInt64,
        _ userKeyID: UInt64
    ) -> SealedPart? {
        guard !details.isEmpty else { return nil }
        guard case .found(let secret) = keys.key(month) else { return .erased(kind) }
        var own: SealedPart.Key?
        if userKeyID != 0 {
            guard case .found(let secret) = keys.key(userKeyID) else { return .erased(kind) }
            own = (userKeyID, secret)
        }
        let salt = random.bytes(SealedPart.saltCount)
        return .sealing(details, as: kind, month: (month, secret), user: own, salt: salt)
    }
}
