import ChangeFeeds
package import Configuration
import Encryption
import Homeserver
import KeyFiles
import KeyValue
import MatrixModel
import MessageLog
import MultiRaft
package import Primitives
import Projections
package import Queries
import RocksKeyValue

/// The partitions of the regional accounts in rows that no longer change.
private final class FixedHomes: AccountDirectory.Storage {
    private let homes: [UserID: PartitionID]
    let partitions: [PartitionID]

    init(_ rows: [AccountHome]) {
        homes = Dictionary(rows.map { ($0.userID, $0.partition) }) { first, _ in first }
        partitions = Set(homes.values).sorted()
    }

    func home(of user: UserID) -> PartitionID? { homes[user] }
}

/// Reads a restored data directory without a node, which would send the due delayed events.
extension NodeFiles {
    /// Applies the logs to the empty state store, and returns a reader whose clock stays at `time`.
    ///
    /// The reader treats an erasure as complete if it has started or waits for a legal hold.
    ///
    /// - Parameter progress: Receives the number of applied log entries.
    /// - Parameter failed: Receives the cause of each failed read.
    package func replay(
        _ configuration: Configuration,
        at time: WallTime,
        progress: (UInt64) -> Void,
        failed: @escaping @Sendable (any Error) -> Void
    ) throws -> ReadService {
        let map = PartitionMap(count: configuration.partitions.count)
        let logs = log.view()
        var rows = RebuiltRows(state, map.groups, spaces: RowSpaces())
        var ends: [PartitionID: LogIndex] = [:]
        for partition in map.groups {
            let end = try MessageLog.recover(partition, from: logs, watermark: nil).log.lastIndex
            try rows.loadSnapshot(of: partition, in: logs) { _, _ in }
            let (count, start) = (rows.entries, rows.end(of: partition))
            try rows.apply(partition, of: logs, upTo: end) { index, _ in
                progress(count + index.raw - start.raw)
            }
            ends[partition] = end
        }
        let homes = FixedHomes(try map.all.flatMap { try rows.reader($0).accountHomes() })
        let store = StoreView(
            CorruptionReportingReader(state),
            spaces: RowSpaces(),
            map: map,
            homes: homes
        ) { [ends] in ends[$0] ?? .zero }
        let keys = KeyDirectory(store: state, ring: clusterRing.ring)
        let erased = try Self.keysAwaitingErasure(in: store)
        return ReadService(
            settings: ReadSettings(serverName: configuration.server.name, timelineNumber: 0),
            map: map,
            homes: homes,
            feed: ChangeFeed { _ in },
            keys: { erased.contains($0) ? .destroyed : keys.key($0) },
            barrier: { _, done in done(nil) },
            makeStoreView: { store },
            now: { time },
            failed: failed
        )
    }

    private static func keysAwaitingErasure(in store: StoreView) throws -> Set<UInt64> {
        var keys: Set<UInt64> = []
        for (_, request) in try store.reader(.control).approvals() where request.isErasing {
            let (rows, subject) = (store.home(of: request.subject), request.subject.raw)
            if let account = try rows.account(UserID(trusted: subject)) {
                keys.insert(account.keyID)
            }
            if let room = try rows.room(RoomID(trusted: subject)) { keys.insert(room.keyID) }
        }
        return keys
    }
}
