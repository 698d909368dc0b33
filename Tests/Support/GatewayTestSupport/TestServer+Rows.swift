import Homeserver
import KeyValue
package import MatrixModel
import MultiRaft
import Partitions
package import Primitives
import Projections

/// Direct access to a server's stored state.
extension TestServer {
    private var partitions: [PartitionID] { node.map.groups }

    /// Waits until the partitions have no pending work.
    ///
    /// On return, every outbox message has been applied by its target, the messages that are due
    /// for deletion are deleted, and no partition needs more keys. After that, only a client
    /// request can change a row.
    package func settle() async throws {
        for _ in 0..<50_000 {
            try await node.readBarrier(partitions)
            if try isSettled() { return }
        }
        throw ClientError(message: "the partitions never came to rest")
    }

    /// The number of delivered messages that an outbox deletes in one batch.
    private static let deletionBatchSize = 64

    private func isSettled() throws -> Bool {
        let view = node.view()
        for source in partitions {
            let from = view.reader(source)
            for target in partitions {
                let sent = try from.counter(from.keys.outboxNext(target))
                let to = view.reader(target)
                guard try to.counter(to.keys.inboxSequence(source)) == sent else { return false }
            }
            var kept: [PartitionID: Int] = [:]
            try from.outbox { target, _, _ in
                kept[target, default: 0] += 1
                return true
            }
            guard kept.values.allSatisfy({ $0 < Self.deletionBatchSize }) else { return false }
            guard node.map.all.contains(source) else { continue }
            let keys = try from.keyBlock().ranges.reduce(0) { $0 + $1.count }
            guard keys >= SchedulerSettings().keysLow else { return false }
        }
        return true
    }

    /// Returns all rows of the state store, including the applied index of each partition.
    package func rows() throws -> [[UInt8]: [UInt8]] {
        var rows: [[UInt8]: [UInt8]] = [:]
        try state.scan(
            from: [],
            to: [UInt8](repeating: 0xFF, count: 64),
            in: .state,
            reverse: false
        ) { key, value in
            rows[Array(key)] = Array(value)
            return true
        }
        return rows
    }

    /// Damages the stored authentication factors of a user, so that they cannot be decrypted.
    package func corruptFactors(of user: UserID) async throws {
        try await settle()
        let key = node.view().reader(node.partition(of: user)).keys.factors(user).bytes
        guard var row = try state.get(key, in: .state) else {
            throw ClientError(message: "\(user) has no stored factors")
        }
        row[row.count - 1] ^= 1
        var batch = WriteBatch()
        batch.put(key, row, in: .state)
        try state.write(batch, sync: false)
    }

    /// Returns the applied index of each partition. Every applied log entry changes the result.
    package func positions() -> [PartitionID: LogIndex] {
        Dictionary(uniqueKeysWithValues: partitions.map { ($0, node.applied($0)) })
    }
}
