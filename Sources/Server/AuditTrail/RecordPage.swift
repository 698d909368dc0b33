package import AdminProtocol
package import AuditLog
import Primitives

/// What a node answers to who exports the record or witnesses it: its newest checkpoint, and some of what that covers.
package struct RecordPage: Sendable {
    /// The page that begins at this place of the tree. With the first, the node signs what it has.
    package typealias Fetch = (_ index: UInt64, _ isFirst: Bool) throws -> RecordPage

    package let key: CheckpointKey
    package let checkpoint: Checkpoint
    /// Lines, or their hashes.
    package var items: [[UInt8]] = []
    /// For each line, where they were asked for.
    package var openers: [[UInt8]] = []

    package init(_ checkpoint: Checkpoint, by key: CheckpointKey) {
        self.checkpoint = checkpoint
        self.key = key
    }

    package var value: AdminValue {
        [
            "key": .string(key.description), "checkpoint": .string(checkpoint.note),
            "items": .string(Base64.encode(Tiles.bundle(items))),
            "entry_keys": .string(Base64.encode(Tiles.bundle(openers))),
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
        else { throw .bent("The server did not send a validly signed audit log checkpoint.") }
        self.init(checkpoint, by: key)
        items = list("items")
        openers = list("entry_keys")
    }
}

extension AdminFailure {
    package static func bent(_ why: String) -> AdminFailure {
        AdminFailure(code: "E-AUDIT-INCONSISTENT", message: why)
    }
}
