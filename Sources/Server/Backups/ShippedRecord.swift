import AuditLog
package import Homeserver
package import MessageLog

/// Holds the lines of the record in a backup against the checkpoint in its manifest.
struct ShippedRecord {
    private let checkpoint: Checkpoint?
    private var tree = MerkleTree()

    init(checkpoint note: String) { checkpoint = Checkpoint(note: note) }

    /// The next records of the audit partition.
    mutating func take(_ entries: [LogEntry]) throws {
        guard let checkpoint else { return }
        for entry in entries {
            for case .auditLineAdded(let line) in try entry.facts where tree.size < checkpoint.size
            {
                tree.append(MerkleTree.hash(ofLeaf: line.leaf[...]))
            }
        }
    }

    /// Once all were taken.
    var trouble: String? {
        guard let checkpoint, !checkpoint.isOf(tree) else { return nil }
        return
            """
            the audit log in the backup does not match its last signed checkpoint \
            (\(checkpoint.size) entries), so entries were lost or modified. To identify them, \
            export the audit log and run `warbler audit verify` with --witness.
            """
    }
}

extension LogEntry {
    /// None where it is blank, or of another kind.
    package var facts: [Fact] {
        get throws {
            kind == .facts && !isBlank && !body.isEmpty ? try EntryBody.decode(body[...]) : []
        }
    }
}
