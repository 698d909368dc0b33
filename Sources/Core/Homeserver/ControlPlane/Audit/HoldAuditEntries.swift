package import AuditLog
package import Encryption
package import Primitives
package import Projections

extension HoldAuditEntries {
    package static let countMax = 256
    fileprivate static let metadataPrefix = "held/"

    package static var storesResult: Bool { false }
    package var scopes: [ByteString] { [ByteString(Self.metadataPrefix)] }

    package func decide(in decider: inout Decider, _ context: DecisionContext) throws -> Decision {
        func fact(_ index: UInt64, _ bytes: [UInt8]) -> Fact {
            .auditMetadataSet(AuditMetadataSet(Self.metadataPrefix + String(index), bytes))
        }
        switch change {
        case .release(let checkedAt):
            return decider.fenceDecision(checkedAt: checkedAt, context)
                ?? .append(indexes.map { fact($0, []) }, .done)
        case .preserve(let month):
            let (rows, keys) = (decider.rows, decider.keys)
            var isKeyAbsent = false
            func key(_ id: UInt64) -> SecretKey? {
                let lookup = keys.key(id)
                if case .absent = lookup { isKeyAbsent = true }
                return if case .found(let key) = lookup { key } else { nil }
            }
            let generation = keys.currentGeneration.raw
            guard key(month.details) != nil, generation == 0 || key(generation) != nil else {
                return isKeyAbsent ? .parked : .rejected(.changedMeanwhile)
            }
            var facts: [Fact] = []
            for index in indexes {
                guard let entry = try rows.auditEntry(at: index) else { continue }
                let found = try rows.partKeys(of: entry, at: index, by: key)
                var copy = AuditEntry(time: entry.time, action: "held", outcome: entry.outcome)
                copy.sealed = zip(entry.sealed, found).compactMap { part, found in
                    guard let found else { return nil }
                    let detail = AuditDetail("key", Base64.encode(found.entryKey))
                    return decider.part(part.kind, [detail], month.details, found.user)
                }
                facts.append(fact(index, copy.encoded))
            }
            guard !isKeyAbsent else { return .parked }
            // A deletion that read the earlier copies may have been unable to decrypt them.
            decider.deletionFence = context.nextIndex
            return .append(facts, .done)
        }
    }
}

extension StateReader {
    /// Returns the audit entry with a leaf index, or nil if it does not exist or has expired.
    package func auditEntry(at index: UInt64) throws -> AuditEntry? {
        try self[keys.auditEntry(index)].flatMap { AuditEntry($0.bytes) }
    }

    /// Returns the leaf indexes of up to `limit` entries that `HoldAuditEntries` has preserved.
    package func heldAuditIndexes(limit: Int = .max) throws -> [UInt64] {
        var found: [UInt64] = []
        try rows(keys.auditMetadataPrefix(HoldAuditEntries.metadataPrefix)) { key, _ in
            if let name = key.last(as: ByteString.self), let index = UInt64(name.raw) {
                found.append(index)
            }
            return found.count < limit
        }
        return found
    }

    /// Returns the result of `AuditEntry.entryKeys`, including the keys that a hold has preserved.
    package func entryKeys(
        of entry: AuditEntry,
        at index: UInt64,
        by key: (UInt64) -> SecretKey?
    ) throws -> [UInt8] {
        try partKeys(of: entry, at: index, by: key).flatMap { $0?.entryKey ?? Digest.zero.bytes }
    }

    fileprivate func partKeys(
        of entry: AuditEntry,
        at index: UInt64,
        by key: (UInt64) -> SecretKey?
    ) throws -> [SealedPart.DerivedKey?] {
        let originals = entry.sealed.map { $0.derivedKey(by: key) }
        guard originals.contains(where: { $0 == nil }),
            let row = try self[keys.auditMetadata(HoldAuditEntries.metadataPrefix + String(index))],
            let copies = AuditEntry(row.bytes)?.sealed
        else { return originals }
        return zip(entry.sealed, originals).map { part, original in
            guard original == nil, let copy = copies.first(where: { $0.kind == part.kind }),
                let outer = copy.derivedKey(by: key),
                let text = copy.open(with: outer.entryKey)?.first?.value
            else { return original }
            return Base64.decode(text).map { ($0, outer.user) }
        }
    }
}
