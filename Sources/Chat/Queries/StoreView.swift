package import Homeserver
import KeyValue
package import Primitives
package import Projections

/// A consistent view of the rows of all partitions on this node.
package final class StoreView: Sendable {
    private let store: CorruptionReportingReader
    private let spaces: RowSpaces
    let directory: AccountDirectory
    package var map: PartitionMap { directory.map }
    /// The partitions that are out of service. Reading their rows fails.
    let withheld: Set<PartitionID>
    private let positions: @Sendable (PartitionID) -> LogIndex

    /// - Parameter spaces: The location of each partition's rows in the store.
    /// - Parameter applied: The applied indexes, taken before the view so that the view contains at
    ///   least those entries.
    package init(
        _ store: CorruptionReportingReader,
        spaces: RowSpaces,
        map: PartitionMap,
        homes: (any AccountDirectory.Storage)? = nil,
        withheld: Set<PartitionID> = [],
        applied: @escaping @Sendable (PartitionID) -> LogIndex
    ) {
        self.store = store
        self.spaces = spaces
        directory = AccountDirectory(map, storage: homes)
        self.withheld = withheld
        positions = applied
    }

    package func reader(_ partition: PartitionID) -> StateReader {
        StateReader(spaces[partition], store)
    }

    /// The partitions that are in service, which queries across all partitions use.
    var served: [PartitionID] {
        withheld.isEmpty ? map.all : map.all.filter { !withheld.contains($0) }
    }

    /// Returns the partition of an account, a room or an alias, without reading the store.
    package func partition(of id: some ByteStringRepresentable) -> PartitionID {
        directory.partition(of: id)
    }

    /// The partitions that store accounts and their files.
    package var accountPartitions: [PartitionID] { directory.partitions }

    /// Returns a reader for the partition of a room, a user or an alias.
    package func home(of id: some ByteStringRepresentable) -> StateReader {
        reader(directory.partition(of: id))
    }

    func applied(_ partition: PartitionID) -> LogIndex { positions(partition) }

    /// Returns a copy in which every row read fails, for callers that must not block on the disk.
    func withoutRows() -> StoreView {
        StoreView(
            CorruptionReportingReader(NoRows()),
            spaces: spaces,
            map: map,
            homes: directory.storage,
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
