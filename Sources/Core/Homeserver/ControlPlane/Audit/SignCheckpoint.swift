import AuditLog
import MatrixModel
package import Primitives
import Projections

extension SignCheckpoint {
    package static var storesResult: Bool { false }
    package var scopes: [ByteString] { ["checkpoint"] }

    package func decide(
        in decider: inout Decider,
        _ context: DecisionContext
    ) throws -> Decision {
        guard case .found(let secret) = decider.keys.uncompromisedKey(initially: seed) else {
            return .parked
        }
        let signer = CheckpointSigner(of: decider.server.raw, seed: secret)
        let tree = try decider.rows.auditTree()
        if let last = try decider.rows.auditCheckpoint(), last.matches(tree),
            signer.key.hasSigned(last)
        {
            return .repeated(.done, after: .zero)
        }
        let signed = signer.sign(tree)
        return .append([.checkpointSigned(CheckpointSigned(note: signed.note))], .done)
    }
}

extension CheckpointSigned {
    package var restoreRule: RestoreRule { .keepAuditLog }

    package func apply(into rows: inout Projector, at position: FactPosition) throws {
        rows.put(rows.keys.auditCheckpoint, BareRow(note))
    }
}
