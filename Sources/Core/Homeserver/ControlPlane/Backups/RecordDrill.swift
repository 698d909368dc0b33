import MatrixModel
package import Primitives
import Projections

/// A command that stores the result of a restore drill, so that every node can report it.
package struct RecordDrill: CommandPayload {
    package var fact: BackupDrilled

    package init(_ fact: BackupDrilled) { self.fact = fact }

    package static var kind: UInt8 { 74 }

    package func encode(into writer: inout ByteWriter) { fact.encode(into: &writer) }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        fact = try BackupDrilled(from: &reader)
    }

    package var scopes: [ByteString] { ["backups"] }

    package func decide(
        in decider: inout Decider,
        _ context: DecisionContext
    ) throws -> Decision {
        guard try decider.rows.backupPlans().contains(where: { $0.target == fact.target }) else {
            return .rejected(.notFound("No backup is configured for this target"))
        }
        guard fact.drill.errorMessage.utf8.count <= BackupDrill.errorMessageBytesMax else {
            return .rejected(.invalidParam("The error message of the restore drill is too long"))
        }
        return .append([.backupDrilled(fact)], .done)
    }
}
