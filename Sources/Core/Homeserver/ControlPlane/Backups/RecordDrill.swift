import MatrixModel
package import Primitives

extension RecordDrill {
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
