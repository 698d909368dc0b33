import AuditLog
import Encryption
import MatrixModel
import Primitives

/// Creates the audit entries of commands and encrypts their personal data.
extension Decider {
    /// Returns whether this node knows the state of every key that the audit entry needs.
    func canEncrypt(_ draft: AuditEntryDraft) -> Bool {
        let ids = [draft.month.names, draft.month.details, draft.actorKey, draft.subjectKey]
        return (ids + [keys.currentGeneration.raw]).allSatisfy {
            if $0 != 0, case .absent = keys.key($0) { false } else { true }
        }
    }

    /// Returns the facts that queue a command's audit entries. They are appended in the same log
    /// entry as the command's facts.
    mutating func auditFacts(
        _ draft: AuditEntryDraft,
        of payload: some CommandPayload,
        _ facts: [Fact],
        _ context: DecisionContext
    ) throws -> [Fact] {
        var draft = draft
        if payload is UpgradeRoom {
            // An upgrade is audited only if the replacement room inherits a legal hold.
            for case .legalHoldSet(let inherited) in facts {
                draft.event.subject = ByteString(inherited.roomID)
            }
            guard draft.event.subject != nil else { return [] }
        }
        draft.event.details += try payload.auditDetails(in: self)
        for case .accountCreated(let new) in facts {
            if draft.event.actor == ByteString(new.userID) { draft.actorKey = new.keyID }
            if draft.event.subject == ByteString(new.userID) { draft.subjectKey = new.keyID }
        }
        for case .roomCreated(let new) in facts where payload is CreateRoom {
            draft.event.personal.append(AuditDetail("room", new.roomID.raw))
        }
        // The entry lists the devices that were actually removed, not those that the request named.
        for case .devicesRemoved(let removed) in facts where draft.event.action == "logout" {
            draft.event.device = ByteString(
                Set(removed.deviceIDs).sorted().map(\.raw).joined(separator: " ")
            )
        }
        return auditEntries(draft, at: context.now).map { AuditEntryAdded($0).queued(for: .audit) }
    }

    /// Creates the audit entry of a draft, encrypting its personal data. Details that do not fit
    /// into one entry continue in further entries, so the result is never empty.
    mutating func auditEntries(_ draft: AuditEntryDraft, at time: WallTime) -> [AuditEntry] {
        func nonNilDetails(_ texts: KeyValuePairs<String, String?>) -> [AuditDetail] {
            texts.compactMap { name, text in text.map { AuditDetail(name, $0) } }
        }
        func pages(_ details: [AuditDetail], of size: Int) -> [[AuditDetail]] {
            stride(from: 0, to: details.count, by: size).map {
                Array(details.dropFirst($0).prefix(size))
            }
        }
        let (event, month) = (draft.event, draft.month)
        let devices = event.device.map { AuditDetail.split("device", $0.raw) } ?? []
        // Every entry needs room for the address, the subject, the role and the part number.
        let devicePages = pages(devices, of: SealedPart.detailsMax - 1)
        let personalPages = pages(event.personal, of: SealedPart.detailsMax - 1)
        let publicPages = pages(event.details, of: AuditEntry.detailsMax - 2)
        let count = max(1, devicePages.count, personalPages.count, publicPages.count)
        let actorDetails = nonNilDetails([
            "actor": event.actor?.raw, "approver": event.approver?.raw,
        ])
        // Without an actor, as after a mistyped password, the address may well belong to the
        // subject, so the subject's key protects it.
        let source = event.actor == nil ? draft.subjectKey : draft.actorKey
        var entries: [AuditEntry] = []
        for index in 0..<count {
            func page(_ pages: [[AuditDetail]]) -> [AuditDetail] {
                index < pages.count ? pages[index] : []
            }
            let originDetails = nonNilDetails(["address": event.address]) + page(devicePages)
            let subjectDetails =
                nonNilDetails(["subject": event.subject?.raw]) + page(personalPages)
            let parts = [
                event.role == nil
                    ? part(.actor, actorDetails, month.details, draft.actorKey)
                    : part(.actor, actorDetails, month.names, 0),
                part(.address, originDetails, month.details, source),
                part(.subject, subjectDetails, month.details, draft.subjectKey),
            ]
            let position = count > 1 ? "\(index + 1) of \(count)" : nil
            entries.append(
                AuditEntry(
                    time: time,
                    action: event.action,
                    outcome: event.outcome.rawValue,
                    details: nonNilDetails(["role": event.role, "part": position])
                        + page(publicPages),
                    sealed: parts.compactMap { $0 }
                )
            )
        }
        return entries
    }

    /// Encrypts details with a monthly key and, unless `userKeyID` is 0, with a user key.
    mutating func part(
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
        var generation: SealedPart.Key?
        if let id = keys.generationRows.last?.keyID {
            guard case .found(let secret) = keys.key(id) else { return .erased(kind) }
            generation = (id, secret)
        }
        return .sealing(
            details,
            as: kind,
            month: (month, secret),
            user: own,
            generation: generation,
            salt: random.bytes(SealedPart.saltCount)
        )
    }
}
