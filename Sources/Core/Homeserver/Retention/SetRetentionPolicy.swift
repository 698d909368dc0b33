import MatrixModel
package import Primitives
import Projections

/// A command that replaces the retention policy.
package struct SetRetentionPolicy: CommandPayload {
    package var policy: RetentionPolicy
    /// The policy that the caller read. Whether a change needs approval depends on it, so the
    /// command is rejected if the policy has changed since.
    package var previous: RetentionPolicy

    package init(_ policy: RetentionPolicy, replacing previous: RetentionPolicy) {
        self.policy = policy
        self.previous = previous
    }

    package static var kind: UInt8 { 230 }

    package func encode(into writer: inout ByteWriter) {
        policy.encode(into: &writer)
        previous.encode(into: &writer)
    }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        policy = try RetentionPolicy(from: &reader)
        previous = try RetentionPolicy(from: &reader)
    }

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

/// A fact that records a new retention policy.
package struct RetentionPolicySet: FactPayload {
    package static var kind: UInt8 { 230 }
    package var restoreRule: RestoreRule { .undo }
    package var policy: RetentionPolicy

    package init(_ policy: RetentionPolicy) { self.policy = policy }

    package func encode(into writer: inout ByteWriter) { policy.encode(into: &writer) }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        policy = try RetentionPolicy(from: &reader)
    }

    package func apply(into rows: inout Projector, at place: FactPosition) throws {
        rows.put(rows.keys.retentionPolicy, policy)
    }
}
