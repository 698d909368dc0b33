import AuditLog
import MatrixModel
package import Primitives
package import Projections

extension SetAuditRetention {
    static let metadataName = "retention"

    package static var isUrgent: Bool { true }
    package var isAllowedOnLowDisk: Bool { true }
    package var scopes: [ByteString] { [ByteString(Self.metadataName)] }

    package func decide(in decider: inout Decider, _ context: DecisionContext) throws -> Decision {
        let valid = ExpiryRecord.validDays
        if let days, !valid.contains(days) {
            return .rejected(
                .invalidParam("Specify \(valid.lowerBound) to \(valid.upperBound) days.")
            )
        }
        let current = try decider.rows.auditRetentionDays() ?? .max
        guard mayShorten || (days ?? .max) >= current else {
            return .rejected(
                .invalidParam(
                    "A shorter period permanently deletes audit entries. Add --shorten to confirm."
                )
            )
        }
        let value = days.map { Array(String($0).utf8) } ?? []
        return .append([.auditMetadataSet(AuditMetadataSet(Self.metadataName, value))], .done)
    }
}

extension StateReader {
    /// Returns the retention period of audit entries, or nil if they are kept for ever.
    package func auditRetentionDays() throws -> UInt64? {
        try auditMetadata(SetAuditRetention.metadataName).flatMap { UInt64($0) }
    }
}
