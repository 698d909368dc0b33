import Primitives
package import Projections

extension Fact {
    /// Creates the fact that wrote a row of the audit partition. Fails unless the fact has the
    /// first feature level and the restore rule `keepAuditLog`.
    package init?(auditRowOf table: Table, _ key: inout KeyParser, _ value: [UInt8]) throws {
        switch table {
        case .auditEntry: self = .auditEntryAdded(AuditEntryAdded(leaf: value))
        case .auditCheckpoint:
            self = .checkpointSigned(CheckpointSigned(note: String(decoding: value, as: UTF8.self)))
        case .auditMonth: self = .auditMonthBegun(AuditMonthBegun(try MonthKeys(value)))
        case .auditMetadata:
            guard let name = key.last(), name != AuditEntriesExpired.countName,
                name != AuditEntriesExpired.recordName
            else { return nil }
            self = .auditMetadataSet(AuditMetadataSet(name, value))
        default: return nil
        }
    }
}
