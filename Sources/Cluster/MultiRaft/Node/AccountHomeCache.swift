import Homeserver
import MatrixModel
import Partitions
import Primitives
import Projections
import Synchronization

/// The storage of a node's `AccountDirectory`. A home never changes, so entries are only added.
final class AccountHomeCache: AccountDirectory.Storage {
    private let state = Mutex<(homes: [UserID: PartitionID], used: [PartitionID])>(([:], []))
    /// Spares a cluster without regional accounts the lock and the hash.
    private let isEmpty = Atomic(true)

    func home(of user: UserID) -> PartitionID? {
        isEmpty.load(ordering: .acquiring) ? nil : state.withLock { $0.homes[user] }
    }

    var partitions: [PartitionID] { state.withLock { $0.used } }

    /// Adds the homes in the rows with which a replica starts.
    func load(_ rows: StateReader) throws {
        for home in try rows.accountHomes() { insert(home) }
    }

    /// Adds the homes of applied entries and installed Raft snapshots. Call this before their rows
    /// become readable.
    func record(_ batches: [AppliedChanges]) {
        for batch in batches {
            for case .accountHome(let home) in batch.changes { insert(home) }
        }
    }

    private func insert(_ home: AccountHome) {
        state.withLock {
            $0.homes[home.userID] = home.partition
            if !$0.used.contains(home.partition) { $0.used = ($0.used + [home.partition]).sorted() }
        }
        isEmpty.store(false, ordering: .releasing)
    }
}
