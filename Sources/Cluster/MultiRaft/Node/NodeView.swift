package import KeyValue
package import Primitives
package import Projections

/// One consistent look at the rows of every partition of this node.
package struct NodeView<View: KeyValueReader>: Sendable {
    package let store: ServedRows<View>
    /// Where in it each partition's rows are.
    package let spaces: RowSpaces
    /// Partitions that are out of service: a read of their rows is refused.
    package let withheld: Set<PartitionID>
    /// Up to where the view holds each partition's facts, at least.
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

    /// Up to where the view holds a partition's facts, at least.
    package func applied(_ partition: PartitionID) -> LogIndex { positions[partition] ?? .zero }
}
