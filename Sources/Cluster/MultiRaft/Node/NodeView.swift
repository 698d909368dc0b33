package import KeyValue
package import Primitives
package import Projections

/// A consistent snapshot of the state store, covering every partition on this node.
package struct NodeView<View: KeyValueReader>: Sendable {
    package let store: ServedRows<View>
    /// The location of each partition's rows in the store.
    package let spaces: RowSpaces
    /// The partitions that are out of service. Reads of their rows fail.
    package let withheld: Set<PartitionID>
    /// For each partition, a lower bound on the applied index that the snapshot contains.
    package let positions: [PartitionID: LogIndex]

    init(
        view: View,
        spaces: RowSpaces,
        positions: [PartitionID: LogIndex],
        withheld: Set<PartitionID>
    ) {
        store = ServedRows(view, withholding: withheld)
        self.withheld = withheld
        self.spaces = spaces
        self.positions = positions
    }

    package func reader(_ partition: PartitionID) -> StateReader {
        StateReader(spaces[partition], store)
    }

    /// Returns a lower bound on the partition's applied index in this snapshot.
    package func applied(_ partition: PartitionID) -> LogIndex { positions[partition] ?? .zero }
}
