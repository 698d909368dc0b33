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
            "the record in the backup is not the one that the server signed last, of \(checkpoint.size) lines: "
            + "lines were lost or changed. `warbler audit verify` with a witness's hashes names them"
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
