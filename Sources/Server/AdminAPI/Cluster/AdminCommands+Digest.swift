import AdminProtocol
import Encryption
import KeyValue
import Keyspace
import MultiRaft
import NodeRuntime
import Primitives
import Projections
import RocksKeyValue

extension AdminCommands {
    /// What an election changes, or the delivery of something that was queued before.
    private static let restless: Set<Table> = [.applied, .group, .outboxRow, .outboxFloor]

    /// One hash of all rows but the record's: the same on every node, and as long as nothing happens.
    func digestRows() throws(AdminFailure) -> AdminValue {
        let partitions = node.map.groups.filter { $0 != .audit }
        try waiting { [node] in try await node.readBarrier(partitions) }
        let spaces = node.lateView().spaces
        let wanted = Set(partitions.map { spaces[$0] })
        var digest = Digest.zero
        var count: Int64 = 0
        try reading {
            try files.state.view().scan(from: [], to: [], in: .state, reverse: false) {
                bytes,
                value in
                let key = Array(bytes)
                guard let space = RowSpace(ofKey: key), wanted.contains(space),
                    let table = Table(rawValue: key[RowSpace.prefixBytes]),
                    !Self.restless.contains(table)
                else { return true }
                var writer = ByteWriter(reserving: 64 + key.count + value.count)
                writer.blob(digest.bytes)
                // Generations differ between nodes.
                writer.u16(space.partition.raw)
                writer.blob(Array(key[RowSpace.prefixBytes...]))
                writer.blob(Array(value))
                digest = Digest(of: writer.bytes)
                count += 1
                return true
            }
        }
        return ["rows": .integer(count), "digest": .string("\(digest)")]
    }
}
