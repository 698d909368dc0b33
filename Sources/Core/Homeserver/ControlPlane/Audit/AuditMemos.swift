import Keyspace
package import Primitives
package import Projections

/// What those who keep the record have to remember beside it, whichever node goes on: how far a receiver has it, what a
/// node's settings were, failed logins whose minute is not over.
package struct AuditMemoSet: FactPayload {
    package static var kind: UInt8 { 123 }
    package static var retention: Retention { .passing }
    package var name: String
    /// None: it is forgotten.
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

    package func fold(into rows: inout RowFolder, at place: FactPlace) throws {
        let key = rows.keys.auditMemo(name)
        if bytes.isEmpty { rows.delete(key) } else { rows.put(key, BareRow(bytes)) }
    }
}

/// For the audit partition.
package struct SetAuditMemo: CommandPayload {
    package var memo: AuditMemoSet
    package init(_ name: String, _ text: String) { memo = AuditMemoSet(name, Array(text.utf8)) }

    package static var kind: UInt8 { 124 }
    package static var isRemembered: Bool { false }
    package var scopes: [ByteString] { [] }

    package func encode(into writer: inout ByteWriter) { memo.encode(into: &writer) }
    package init(from reader: inout ByteReader) throws(DecodeError) {
        memo = try AuditMemoSet(from: &reader)
    }

    package func decide(
        in decider: inout Decider,
        _ context: DecisionContext
    ) throws -> Decision {
        .append([.auditMemoSet(memo)], .done)
    }
}

extension StateKeys {
    func auditMemo(_ name: String) -> RowKey<BareRow> { RowKey(key(.auditMemo).last(name)) }
    func auditMemos(_ start: String) -> RowPrefix<BareRow> {
        RowPrefix(key(.auditMemo).last(start))
    }
}

extension StateReader {
    package func auditMemo(_ name: String) throws -> String? {
        try self[keys.auditMemo(name)].map { String(decoding: $0.bytes, as: UTF8.self) }
    }
}
