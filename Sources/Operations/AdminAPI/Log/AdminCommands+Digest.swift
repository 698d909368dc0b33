import AdminProtocol
import Encryption
import MultiRaft
import Primitives
import Projections

/// Computes the hash of the state store that `warbler log digest` prints.
extension AdminCommands {
    /// The tables that change through an election, or through the delivery of a message that was
    /// queued earlier.
    private static let volatileTables: Set<Table> = [.applied, .group, .outboxRow, .outboxFloor]

    /// Returns a hash of all rows outside the audit partition. The hash is equal on all nodes that
    /// return the same applied indexes.
    func digestState() throws -> LogDigestResponse {
        let partitions = node.map.groups.filter { $0 != .audit }
        try waiting { [node] in try await node.readBarrier(partitions) }
        let view = node.storedView()
        let wanted = Set(partitions.map { view.spaces[$0] })
        var digest = Digest.zero
        var count: Int64 = 0
        try view.store.scan(from: [], to: [], in: .state, reverse: false) {
            bytes,
            value in
            let key = Array(bytes)
            guard let space = RowSpace(ofKey: key), wanted.contains(space),
                let table = Table(rawValue: key[RowSpace.prefixBytes]),
                !Self.volatileTables.contains(table)
            else { return true }
            var writer = ByteWriter(reserving: 64 + key.count + value.count)
            writer.blob(digest.bytes)
            // Hash the partition instead of the key prefix, because replica generations differ
            // between nodes.
            writer.u16(space.partition.raw)
            writer.blob(Array(key[RowSpace.prefixBytes...]))
            writer.blob(Array(value))
            digest = Digest(of: writer.bytes)
            count += 1
            return true
        }
        let applied = try partitions.sorted().map { partition in
            let index = try view.reader(partition).applied?.index ?? .zero
            return LogDigestResponse.Partition(
                partition: partition.description,
                appliedIndex: Int64(index.raw)
            )
        }
        return LogDigestResponse(rows: count, digest: "\(digest)", partitions: applied)
    }
}
