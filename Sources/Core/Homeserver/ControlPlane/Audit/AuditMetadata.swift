package import Primitives
package import Projections

extension AuditMetadataSet {
    package var restoreRule: RestoreRule { .keepAuditLog }

    package func apply(into rows: inout Projector, at position: FactPosition) throws {
        let key = rows.keys.auditMetadata(name)
        if bytes.isEmpty { rows.delete(key) } else { rows.put(key, BareRow(bytes)) }
    }
}

extension SetAuditMetadata {
    package init(_ name: String, _ text: String) {
        metadata = AuditMetadataSet(name, Array(text.utf8))
    }

    package static var storesResult: Bool { false }
    package var scopes: [ByteString] { [] }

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
