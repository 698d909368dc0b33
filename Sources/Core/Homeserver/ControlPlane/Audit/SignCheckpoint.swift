import AuditLog
import MatrixModel
package import Primitives
import Projections

/// A command that makes the audit partition's leader sign the current Merkle tree, unless it is
/// already signed.
package struct SignCheckpoint: CommandPayload {
    /// The ID of the server key from which the signing key is derived until a compromise.
    package var seed: UInt64
    package init(seed: UInt64) { self.seed = seed }

    package static var kind: UInt8 { 122 }
    package static var storesResult: Bool { false }
    package var scopes: [ByteString] { ["checkpoint"] }

    package func encode(into writer: inout ByteWriter) { writer.varint(seed) }
    package init(from reader: inout ByteReader) throws(DecodeError) { seed = try reader.varint() }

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

/// A fact that records a signed checkpoint. The state store keeps the latest one.
package struct CheckpointSigned: FactPayload {
    package static var kind: UInt8 { 121 }
    package var restoreRule: RestoreRule { .keepAuditLog }
    package var note: String
    package init(note: String) { self.note = note }

    package func encode(into writer: inout ByteWriter) { writer.string(note) }
    package init(from reader: inout ByteReader) throws(DecodeError) { note = try reader.string() }

    package func apply(into rows: inout Projector, at position: FactPosition) throws {
        rows.put(rows.keys.auditCheckpoint, BareRow(note))
    }
}
