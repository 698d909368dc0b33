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
    /// The number of expired entries in the log. A page that starts among them has only hashes.
    package var expiredCount: UInt64 = 0
    /// The per-entry keys, if they were requested.
    package var entryKeys: [[UInt8]] = []
    /// The signature of each `EntryKeyBundle` in the page.
    package var signatures: [[UInt8]] = []

    package init(_ checkpoint: Checkpoint, by key: CheckpointKey) {
        self.checkpoint = checkpoint
        self.key = key
    }

    package var response: AuditPageResponse {
        AuditPageResponse(
            key: key.description,
            checkpoint: checkpoint.note,
            items: Base64.encode(Tiles.bundle(items)),
            entryKeys: Base64.encode(Tiles.bundle(entryKeys)),
            signatures: Base64.encode(Tiles.bundle(signatures)),
            lastExpiredEntry: Int64(clamping: expiredCount)
        )
    }

    /// Verifies the signature of a response. Pass nil for a response that could not be decoded.
    package init(_ response: AuditPageResponse?) throws(AdminFailure) {
        func list(_ text: String) -> [[UInt8]] {
            let entries = Tiles.entries(of: Base64.decode(text) ?? [])
            return entries.map { Array($0.prefix(Int(UInt16.max))) }
        }
        guard let response, let key = CheckpointKey(response.key),
            let checkpoint = Checkpoint(note: response.checkpoint),
            key.hasSigned(checkpoint)
        else {
            throw .inconsistentAuditLog(
                "The server did not send a validly signed audit log checkpoint."
            )
        }
        self.init(checkpoint, by: key)
        expiredCount = UInt64(clamping: response.lastExpiredEntry ?? 0)
        items = list(response.items)
        entryKeys = list(response.entryKeys)
        signatures = list(response.signatures)
    }

    /// Adds and signs the per-entry keys of `items`, which must start at the beginning of a tile.
    package mutating func addEntryKeys(
        signedBy signer: CheckpointSigner,
        _ keys: (AuditEntry, _ offset: Int) throws -> [UInt8]
    ) rethrows {
        for first in stride(from: 0, to: items.count, by: Int(Tiles.width)) {
            let entries = Array(items.dropFirst(first).prefix(Int(Tiles.width)))
            let bundle = try zip(first..., entries).map { offset, leaf in
                try AuditEntry(leaf).map { try keys($0, offset) } ?? []
            }
            entryKeys += bundle
            signatures.append(signer.sign(EntryKeyBundle(bundle, of: entries)))
        }
    }
}

extension AdminFailure {
    package static func inconsistentAuditLog(_ reason: String) -> AdminFailure {
        AdminFailure(.auditInconsistent, reason)
    }
}
