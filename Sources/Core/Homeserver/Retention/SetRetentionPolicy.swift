import MatrixModel
package import Primitives

extension SetRetentionPolicy {
    package static var isUrgent: Bool { true }
    package var scopes: [ByteString] { ["retention"] }
    package var isAllowedOnLowDisk: Bool { true }

    package func decide(in decider: inout Decider, _ context: DecisionContext) throws -> Decision {
        guard try decider.rows.retentionPolicy() == previous else {
            return .rejected(
                .invalidParam(
                    "Another command changed the retention policy. Check it, and try again."
                )
            )
        }
        return .append([.retentionPolicySet(RetentionPolicySet(policy))], .done)
    }
}

extension RetentionPolicySet {
    package var restoreRule: RestoreRule { .undo }

    package func apply(into rows: inout Projector, at place: FactPosition) throws {
        rows.put(rows.keys.retentionPolicy, policy)
    }
}
