import AuditLog
import MatrixModel
package import Primitives
import Projections

/// Has the audit partition's leader sign the tree as it is, unless that was done.
package struct SignCheckpoint: CommandPayload {
    /// The ID of the server's key from which the signer's is derived.
    package var seed: UInt64
    package init(seed: UInt64) { self.seed = seed }

    package static var kind: UInt8 { 122 }
    package static var isRemembered: Bool { false }
    package var scopes: [ByteString] { ["checkpoint"] }

    package func encode(into writer: inout ByteWriter) { writer.varint(seed) }
    package init(from reader: inout ByteReader) throws(DecodeError) { seed = try reader.varint() }

    package func decide(
        in decider: inout Decider,
        _ context: DecisionContext
    ) throws -> Decision {
        let tree = try decider.rows.auditTree()
        guard try decider.rows.auditCheckpoint()?.isOf(tree) != true else {
            return .repeated(.done, after: .zero)
        }
        guard case .found(let secret) = decider.keys.key(seed) else { return .parked }
        let signed = CheckpointSigner(of: decider.server.raw, seed: secret).sign(tree)
        return .append([.checkpointSigned(CheckpointSigned(note: signed.note))], .done)
    }
}

/// Every node keeps all checkpoints in its log, and the newest as a row.
package struct CheckpointSigned: FactPayload {
    package static var kind: UInt8 { 121 }
    package static var retention: Retention { .kept }
    package var note: String
    package init(note: String) { self.note = note }

    package func encode(into writer: inout ByteWriter) { writer.string(note) }
    package init(from reader: inout ByteReader) throws(DecodeError) { note = try reader.string() }

    package func fold(into rows: inout RowFolder, at place: FactPlace) throws {
        rows.put(rows.keys.auditCheckpoint, BareRow(note))
    }
}
