import AuditLog
import Encryption
package import Homeserver
import MessageLog
import Primitives
import Projections
import RaftSnapshots

/// A converter from a Raft snapshot of the audit partition to facts of the first feature level.
///
/// That level has neither these snapshots nor expired entries. The converter therefore reads the
/// expired entries from the restored history, whose audit log is not truncated.
package struct AuditSnapshotConverter {
    private var restored: BackupReader
    /// The audit entries that have been read from `restored` but not used yet.
    private var leaves: ArraySlice<[UInt8]> = []

    /// Creates a converter for the snapshot in the source's later history. Fails if the restored
    /// history lacks an entry that has expired.
    package init?<Source: RestoreSource & ~Copyable>(for source: borrowing Source) throws {
        guard let start = source.reopened(), var later = try source.laterHistory() else {
            return nil
        }
        restored = start
        while let item = try later.next() {
            if case .records(.audit, _) = item { break }
            guard case .raftSnapshotChunk(.audit, _, let bytes) = item else { continue }
            do { _ = try facts(in: bytes) } catch is MissingEntry { return nil }
        }
        (restored, leaves) = (start, [])
    }

    private struct MissingEntry: Error {}

    /// Returns the facts that recreate the rows of the snapshot's next chunk.
    package mutating func facts(in chunk: [UInt8]) throws -> [Fact] {
        var facts: [Fact] = []
        try snapshotRows(in: chunk) { table, key, value in
            var row = Array(value)
            if table == .auditEntry, row.count == Digest.count {
                // Entries expire from the start of the log, so both sequences have the same order.
                guard let leaf = try nextLeaf(), MerkleTree.hash(ofRow: leaf).bytes == row else {
                    throw MissingEntry()
                }
                row = leaf
            }
            if let fact = try Fact(auditRowOf: table, &key, row) { facts.append(fact) }
        }
        return facts
    }

    private mutating func nextLeaf() throws -> [UInt8]? {
        while leaves.isEmpty, let item = try restored.next() {
            guard case .records(.audit, let entries) = item else { continue }
            for entry in entries {
                for case .auditEntryAdded(let added) in try entry.facts {
                    leaves.append(added.leaf)
                }
            }
        }
        return leaves.popFirst()
    }
}
