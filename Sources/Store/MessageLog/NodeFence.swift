package import KeyValue
package import Primitives

/// The storage of the nodes whose messages a node rejects after the recovery of a region. The
/// control partition lists them too, but its rows can be outdated after a crash.
package enum NodeFence {
    /// The key is shorter than any partition's key, so it is outside their ranges.
    private static let key: [UInt8] = [3]

    /// Returns the rejected nodes from the database that contains `log`.
    package static func stored(beside log: MessageLog) throws(StoreError) -> Set<NodeID> {
        guard let row = try log.store.get(key, in: LogFamilies.meta) else { return [] }
        do throws(DecodeError) {
            var reader = try checkedReader(row)
            var nodes: Set<NodeID> = []
            while !reader.isAtEnd { nodes.insert(NodeID(try reader.u32())) }
            return nodes
        } catch {
            throw StoreError(.corruption, "cannot decode the stored list of fenced nodes: \(error)")
        }
    }

    /// Adds a write that replaces the rejected nodes.
    package static func put(_ nodes: Set<NodeID>, into batch: inout WriteBatch) {
        let row = checksummedRow { writer in for node in nodes.sorted() { writer.u32(node.raw) } }
        batch.put(key, row, in: LogFamilies.meta)
    }
}
