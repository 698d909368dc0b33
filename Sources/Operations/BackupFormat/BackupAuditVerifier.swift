import AuditLog
package import Homeserver
package import MessageLog
import Projections
import RaftSnapshots

/// A verifier that compares the audit entries in a backup with the checkpoint in its manifest.
struct BackupAuditVerifier {
    private let checkpoint: Checkpoint?
    private var tree = MerkleTree()

    init(checkpoint note: String) { checkpoint = Checkpoint(note: note) }

    /// Processes the next chunk of the audit partition's Raft snapshot.
    mutating func take(chunk: [UInt8]) throws {
        guard let checkpoint else { return }
        try snapshotRows(in: chunk) { table, _, value in
            guard table == .auditEntry, tree.size < checkpoint.size else { return }
            tree.append(MerkleTree.hash(ofRow: Array(value)))
        }
    }

    /// Processes the next log entries of the audit partition.
    mutating func take(_ entries: [LogEntry]) throws {
        guard let checkpoint else { return }
        for entry in entries {
            for case .auditEntryAdded(let added) in try entry.facts
            where tree.size < checkpoint.size {
                tree.append(MerkleTree.hash(ofLeaf: added.leaf[...]))
            }
        }
    }

    /// A description of any mismatch with the checkpoint. It is valid only after all entries have
    /// been processed.
    var mismatch: String? {
        guard let checkpoint, !checkpoint.matches(tree) else { return nil }
        return
            """
            the audit log in the backup does not match its last signed checkpoint \
            (\(checkpoint.size) entries), so entries were lost or modified. To identify them, \
            export the audit log and run `warbler audit verify` with --witness.
            """
    }
}

extension LogEntry {
    /// The decoded facts of the entry, or an empty array if the entry is blank or of another kind.
    package var facts: [Fact] {
        get throws {
            kind == .facts && !isBlank && !body.isEmpty ? try EntryBody.decode(body[...]) : []
        }
    }
}
