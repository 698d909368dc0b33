import Keyspace
package import Primitives
package import Projections

/// Where the cluster ships its log to, and for whom it is sealed.
package struct BackupPlan: Hashable, Sendable {
    /// The public half of a recovery key.
    package var recipient: [UInt8]
    /// What the target itself says: where another disk lies under the same name, nothing is shipped.
    package var id: [UInt8]
    /// How it is reached, sealed for the servers: there are passwords in it. Empty for a folder.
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
    /// By target, in order.
    package func backupPlans() throws -> [(target: String, plan: BackupPlan)] {
        var found: [(target: String, plan: BackupPlan)] = []
        try rows(keys.backupPlans) { key, row in
            if let target = key.last() { found.append((target, row.plan)) }
            return true
        }
        return found
    }
}
