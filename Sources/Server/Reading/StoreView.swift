import KeyValue
package import Keyspace
package import Primitives
package import Projections

/// One consistent look at the rows of all partitions of this node.
package struct StoreView: Sendable {
    private let store: WatchedReader
    private let spaces: RowSpaces
    package let map: PartitionMap
    /// Partitions that are out of service: a read of their rows fails.
    let withheld: Set<PartitionID>
    private let positions: @Sendable (PartitionID) -> LogIndex

    /// - Parameters:
    ///   - spaces: where in the store each partition's rows are.
    ///   - applied: positions taken before the look, so that it holds at least these.
    package init(
        _ store: WatchedReader,
        spaces: RowSpaces,
        map: PartitionMap,
        withheld: Set<PartitionID> = [],
        applied: @escaping @Sendable (PartitionID) -> LogIndex
    ) {
        self.store = store
        self.spaces = spaces
        self.map = map
        self.withheld = withheld
        positions = applied
    }

    package func reader(_ partition: PartitionID) -> StateReader {
        StateReader(spaces[partition], store)
    }

    /// Those that what is gathered from everywhere can be gathered from.
    var served: [PartitionID] {
        withheld.isEmpty ? map.all : map.all.filter { !withheld.contains($0) }
    }

    /// The partition of a room, a user or an alias.
    package func home(of id: some ByteStringRepresentable) -> StateReader {
        reader(map.partition(of: id))
    }

    func applied(_ partition: PartitionID) -> LogIndex { positions(partition) }

    /// The same for who must not wait for a disk: whatever asks for a row fails.
    func withoutRows() -> StoreView {
        StoreView(
            WatchedReader(NoRows()),
            spaces: spaces,
            map: map,
            withheld: withheld,
            applied: positions
        )
    }
}

private struct NoRows: KeyValueReader {
    private var refusal: StoreError {
        StoreError(.busy, "this view cannot read from the state store")
    }

    func get(_ key: [UInt8], in family: ColumnFamily) throws(StoreError) -> [UInt8]? {
        throw refusal
    }

    func multiGet(
        _ keys: [[UInt8]],
        in family: ColumnFamily
    ) throws(StoreError) -> [[UInt8]?] {
        throw refusal
    }

    func scan(
        from lower: [UInt8],
        to upper: [UInt8],
        in family: ColumnFamily,
        reverse: Bool,
        _ body: (UnsafeRawBufferPointer, UnsafeRawBufferPointer) -> Bool
    ) throws(StoreError) {
        throw refusal
    }
}
