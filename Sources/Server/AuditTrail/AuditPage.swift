package import AdminProtocol
package import AuditLog
import Primitives

/// A node's response to an exporter or witness: the newest checkpoint and one page of the audit
/// entries that it covers.
package struct AuditPage: Sendable {
    /// A function that fetches the page that starts at a leaf index. For the first page, the node
    /// signs a checkpoint of its current entries.
    package typealias Fetch = (_ index: UInt64, _ isFirst: Bool) throws -> AuditPage

    package let key: CheckpointKey
    package let checkpoint: Checkpoint
    /// The audit entries, or their hashes.
    package var items: [[UInt8]] = []
    /// The per-entry keys, if they were requested.
    package var entryKeys: [[UInt8]] = []

    package init(_ checkpoint: Checkpoint, by key: CheckpointKey) {
        self.checkpoint = checkpoint
        self.key = key
    }

    package var value: AdminValue {
        [
            "key": .string(key.description), "checkpoint": .string(checkpoint.note),
            "items": .string(Base64.encode(Tiles.bundle(items))),
            "entry_keys": .string(Base64.encode(Tiles.bundle(entryKeys))),
        ]
    }

    package init(_ value: AdminValue) throws(AdminFailure) {
        func list(_ name: String) -> [[UInt8]] {
            let entries = Tiles.entries(of: Base64.decode(value[name]?.string ?? "") ?? [])
            return entries.map { Array($0.prefix(Int(UInt16.max))) }
        }
        guard let key = CheckpointKey(value["key"]?.string ?? ""),
            let checkpoint = Checkpoint(note: value["checkpoint"]?.string ?? ""),
            key.hasSigned(checkpoint)
        else {
            throw .inconsistentAuditLog(
                "The server did not send a validly signed audit log checkpoint."
            )
        }
        self.init(checkpoint, by: key)
        items = list("items")
        entryKeys = list("entry_keys")
    }
}

extension AdminFailure {
    package static func inconsistentAuditLog(_ reason: String) -> AdminFailure {
        AdminFailure(code: "E-AUDIT-INCONSISTENT", message: reason)
    }
}
