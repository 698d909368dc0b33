package import Primitives
package import Projections

/// A fact that sets a replicated metadata value of the audit service, so that any node can continue
/// the service's work.
///
/// Examples are the export position of a receiver, a node's last settings, and the failed logins of
/// the current minute.
package struct AuditMetadataSet: FactPayload {
    package static var kind: UInt8 { 123 }
    package var restoreRule: RestoreRule { .keepAuditLog }
    package var name: String
    /// The value. An empty value deletes the row.
    package var bytes: [UInt8]

    package init(_ name: String, _ bytes: [UInt8]) {
        self.name = name
        self.bytes = bytes
    }

    package func encode(into writer: inout ByteWriter) {
        writer.string(name)
        writer.blob(bytes)
    }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        name = try reader.string()
        bytes = Array(try reader.blob())
    }

    package func apply(into rows: inout Projector, at position: FactPosition) throws {
        let key = rows.keys.auditMetadata(name)
        if bytes.isEmpty { rows.delete(key) } else { rows.put(key, BareRow(bytes)) }
    }
}

/// A command that sets an audit metadata value. It must be sent to the audit partition.
package struct SetAuditMetadata: CommandPayload {
    package var metadata: AuditMetadataSet
    package init(_ name: String, _ text: String) {
        metadata = AuditMetadataSet(name, Array(text.utf8))
    }

    package static var kind: UInt8 { 124 }
    package static var storesResult: Bool { false }
    package var scopes: [ByteString] { [] }

    package func encode(into writer: inout ByteWriter) { metadata.encode(into: &writer) }
    package init(from reader: inout ByteReader) throws(DecodeError) {
        metadata = try AuditMetadataSet(from: &reader)
    }

    package func decide(
        in decider: inout Decider,
        _ context: DecisionContext
    ) throws -> Decision {
        .append([.auditMetadataSet(metadata)], .done)
    }
}

extension StateKeys {
    func auditMetadata(_ name: String) -> RowKey<BareRow> { RowKey(key(.auditMetadata).last(name)) }
    func auditMetadataPrefix(_ start: String) -> RowPrefix<BareRow> {
        RowPrefix(key(.auditMetadata).last(start))
    }
}

extension StateReader {
    package func auditMetadata(_ name: String) throws -> String? {
        try self[keys.auditMetadata(name)].map { String(decoding: $0.bytes, as: UTF8.self) }
    }
}
