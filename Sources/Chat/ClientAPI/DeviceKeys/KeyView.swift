import GatewayCore
import MatrixModel
import Platform
import Primitives
import Projections
import Queries
import Synchronization

/// A view of the encryption keys of several users, some of whose partitions may not respond.
struct KeyView: Sendable {
    /// The time for which a request waits for a partition of another region.
    static let distantTimeoutMilliseconds: UInt64 = 2_000

    let view: ReadView
    /// The users of other regions whose keys come from the local replica without confirmation.
    var unconfirmed: Set<UserID> = []
    /// The users whose keys must not be returned.
    var unavailable: Set<UserID> = []
}

extension MatrixError {
    static let keysUnavailable = MatrixError.unavailable(
        "The keys of some users are temporarily unavailable. Try again later."
    )
}

extension Call {
    /// Returns whether a partition belongs to another region than the caller's account.
    func isDistant(_ partition: PartitionID) -> Bool {
        gateway.reading.map.areDistant(partition, self.partition(of: user))
    }

    /// Returns the filter of `userFilter`, even if one of the caller's rooms is unreachable.
    func keyUserFilter(among users: [UserID]? = nil) async throws -> @Sendable (UserID) -> Bool {
        try await with(.confirmedIfReachable).userFilter(among: users)
    }

    /// Returns a view of the users' keys that is up to date for every partition that responds.
    func keyView(of users: [UserID]) async throws -> KeyView {
        let owners = Dictionary(grouping: users) { partition(of: $0) }
        if let view = gateway.reading.viewWithoutBarrier(of: owners.keys) {
            return KeyView(view: view)
        }
        let confirmed = await confirm(Array(owners.keys))
        var keys = KeyView(view: gateway.reading.localView())
        for (partition, users) in owners {
            // A closed partition may still lack a logout.
            if confirmed[partition] == true,
                isDistant(partition) || (try? keys.view.isClosed(partition)) == false
            {
                continue
            }
            let usable = isDistant(partition) ? try keys.view.usersWithUsableKeys(users) : []
            keys.unconfirmed.formUnion(usable)
            keys.unavailable.formUnion(Set(users).subtracting(usable))
        }
        // The barrier may have revealed a new account in another partition.
        let hasMoved = owners.contains { old, users in users.contains { partition(of: $0) != old } }
        return hasMoved ? try await keyView(of: users) : keys
    }

    /// Runs a read barrier for each partition, and returns whether each succeeded in time.
    private func confirm(_ partitions: [PartitionID]) async -> [PartitionID: Bool] {
        guard !partitions.isEmpty else { return [:] }
        let trace = RequestTrace.beginSpan(.barrier)
        defer { trace?.endSpan() }
        return await withCheckedContinuation { continuation in
            let results = Mutex<[PartitionID: Bool]>([:])
            let finish: @Sendable (PartitionID, Bool) -> Void = { partition, isConfirmed in
                let all = results.withLock { results -> [PartitionID: Bool]? in
                    guard results[partition] == nil else { return nil }
                    results[partition] = isConfirmed
                    return results.count == partitions.count ? results : nil
                }
                if let all { continuation.resume(returning: all) }
            }
            for partition in partitions {
                guard isDistant(partition) else {
                    gateway.reading.catchUp(partition) { finish(partition, $0) }
                    continue
                }
                // A node needs several seconds to detect a cut, and longer to catch up after one.
                let timeout = KeyView.distantTimeoutMilliseconds
                let cancel = gateway.timers.schedule(afterMilliseconds: timeout) {
                    finish(partition, false)
                }
                gateway.reading.catchUp(partition) {
                    cancel()
                    finish(partition, $0)
                }
            }
        }
    }
}
