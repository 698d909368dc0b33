package import Primitives
package import Projections

/// The configuration of a backup target: its identity, its credentials and the key for which
/// backups are encrypted.
package struct BackupPlan: Hashable, Sendable {
    /// The public part of a recovery key.
    package var recipient: [UInt8]
    /// The ID that is stored in the target itself. If it does not match, for example because
    /// another disk is mounted at the same path, no backup is written.
    package var id: [UInt8]
    /// The connection settings, which contain passwords and are encrypted for the servers. Empty
    /// for a directory.
    package var access: [UInt8]
    package var startedAt: WallTime

    package init(recipient: [UInt8], id: [UInt8], access: [UInt8] = [], startedAt: WallTime) {
        self.access = access
        self.recipient = recipient
        self.id = id
        self.startedAt = startedAt
    }

    func encode(into writer: inout ByteWriter) {
        writer.blob(recipient)
        writer.blob(id)
        writer.blob(access)
        writer.varint(startedAt)
    }

    init(from reader: inout ByteReader) throws(DecodeError) {
        recipient = Array(try reader.blob())
        id = Array(try reader.blob())
        access = Array(try reader.blob())
        startedAt = try reader.wallTime()
    }
}

/// The stored configuration of one backup target.
package struct BackupPlanRow: Row {
    package var plan: BackupPlan
    package init(plan: BackupPlan) { self.plan = plan }
    package func encode(into writer: inout ByteWriter) { plan.encode(into: &writer) }
    package init(from reader: inout ByteReader) throws(DecodeError) {
        plan = try BackupPlan(from: &reader)
    }
}

extension StateKeys {
    func backupPlan(_ target: String) -> RowKey<BackupPlanRow> {
        RowKey(key(.backupPlan).last(target))
    }
    var backupPlans: RowPrefix<BackupPlanRow> { RowPrefix(key(.backupPlan)) }
}

extension StateReader {
    /// Returns all backup plans, sorted by target.
    package func backupPlans() throws -> [(target: String, plan: BackupPlan)] {
        var found: [(target: String, plan: BackupPlan)] = []
        try rows(keys.backupPlans) { key, row in
            if let target = key.last() { found.append((target, row.plan)) }
            return true
        }
        return found
    }
}
