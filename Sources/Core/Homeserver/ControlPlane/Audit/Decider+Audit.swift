import AuditLog
import MatrixModel
import Primitives

extension Decider {
    /// Whether this node knows what became of all keys of a line.
    func canSeal(_ draft: LineDraft) -> Bool {
        [draft.month.names, draft.month.details, draft.actorKey, draft.subjectKey].allSatisfy {
            if $0 != 0, case .absent = keys.key($0) { false } else { true }
        }
    }

    /// The line that goes into one entry with the facts of a command.
    mutating func line(
        _ draft: LineDraft,
        of payload: some CommandPayload,
        _ facts: [Fact],
        _ context: DecisionContext
    ) throws -> Fact {
        var draft = draft
        draft.act.details += try payload.auditDetails(in: self)
        for case .accountCreated(let new) in facts {
            if draft.act.actor == ByteString(new.userID) { draft.actorKey = new.keyID }
            if draft.act.subject == ByteString(new.userID) { draft.subjectKey = new.keyID }
        }
        // Those that went, whichever were named.
        for case .devicesRemoved(let gone) in facts where draft.act.action == "logout" {
            draft.act.device = ByteString(
                Set(gone.deviceIDs).sorted().map(\.raw).joined(separator: " ")
            )
        }
        return AuditLineAdded(line(draft, at: context.now)).queued(for: .audit)
    }

    mutating func line(_ draft: LineDraft, at time: WallTime) -> AuditLine {
        func said(_ texts: KeyValuePairs<String, String?>) -> [AuditDetail] {
            texts.compactMap { name, text in text.map { AuditDetail(name, $0) } }
        }
        let (act, month) = (draft.act, draft.month)
        let who = said(["actor": act.actor?.raw, "approver": act.approver?.raw])
        let whence = said(["address": act.address, "device": act.device?.raw])
        let whom = said(["subject": act.subject?.raw]) + act.personal
        // Who mistyped a password may well be the account's owner.
        let source = act.actor == nil ? draft.subjectKey : draft.actorKey
        let parts = [
            act.role == nil
                ? part(.actor, who, month.details, draft.actorKey)
                : part(.actor, who, month.names, 0),
            part(.address, whence, month.details, source),
            part(.subject, whom, month.details, draft.subjectKey),
        ]
        return AuditLine(
            time: time,
            action: act.action,
            outcome: act.outcome.rawValue,
            details: said(["role": act.role]) + act.details,
            sealed: parts.compactMap { $0 }
        )
    }

    private mutating func part(
        _ kind: SealedPart.Kind,
        _ details: [AuditDetail],
        _ month: UInt64,
        _ person: UInt64
    ) -> SealedPart? {
        guard !details.isEmpty else { return nil }
        guard case .found(let secret) = keys.key(month) else { return .erased(kind) }
        var own: SealedPart.Key?
        if person != 0 {
            guard case .found(let secret) = keys.key(person) else { return .erased(kind) }
            own = (person, secret)
        }
        let salt = random.bytes(SealedPart.saltCount)
        return .sealing(details, as: kind, month: (month, secret), person: own, salt: salt)
    }
}
