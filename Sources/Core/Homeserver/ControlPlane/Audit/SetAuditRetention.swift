import AuditLog
import MatrixModel
package import Primitives
package import Projections

/// A command that sets how long audit entries are kept. It must be sent to the audit partition.
package struct SetAuditRetention: CommandPayload {
    static let metadataName = "retention"

    /// The period, or nil to keep entries for ever.
    package var days: UInt64?
    /// Whether the caller has obtained the approval that a shorter period needs.
    package var mayShorten: Bool

    package init(days: UInt64?, mayShorten: Bool) {
        self.days = days
        self.mayShorten = mayShorten
    }

    package static var kind: UInt8 { 126 }
    package static var isUrgent: Bool { true }
    package var isAllowedOnLowDisk: Bool { true }
    package var scopes: [ByteString] { [ByteString(Self.metadataName)] }

    package func encode(into writer: inout ByteWriter) {
        writer.bool(days != nil)
        if let days { writer.varint(days) }
        writer.bool(mayShorten)
    }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        days = try reader.bool() ? try reader.varint() : nil
        mayShorten = try reader.bool()
    }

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
