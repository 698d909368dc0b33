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
    func keyUserFilter() async throws -> @Sendable (UserID) -> Bool {
        try await with(.confirmedIfReachable).userFilter()
    }

    /// Returns a view of the users' keys that is up to date for every partition that responds.
    func keyView(of users: [UserID]) async throws -> KeyView {
        let owners = Dictionary(grouping: users) { partition(of: $0) }
        let failed = await forEach(Array(owners.keys)) { await confirm($0) ? nil : $0 }
        var keys = KeyView(view: gateway.reading.localView())
        for case .success(let partition?) in failed {
            let users = owners[partition] ?? []
            let usable = isDistant(partition) ? try keys.view.usersWithUsableKeys(users) : []
            keys.unconfirmed.formUnion(usable)
            keys.unavailable.formUnion(Set(users).subtracting(usable))
        }
        // The barrier may have revealed a new account in another partition.
        let hasMoved = owners.contains { old, users in users.contains { partition(of: $0) != old } }
        return hasMoved ? try await keyView(of: users) : keys
    }

    /// Runs a read barrier, and returns whether it succeeded in time.
    private func confirm(_ partition: PartitionID) async -> Bool {
        guard isDistant(partition) else {
            return (try? await gateway.reading.latest(in: partition)) != nil
        }
        // A node needs several seconds to detect a cut, and longer to catch up after one.
        return await withCheckedContinuation { continuation in
            let isFinished = Atomic(false)
            let finish: @Sendable (Bool) -> Void = {
                guard !isFinished.exchange(true, ordering: .relaxed) else { return }
                continuation.resume(returning: $0)
            }
            let timeout = KeyView.distantTimeoutMilliseconds
            let cancel = gateway.timers.schedule(afterMilliseconds: timeout) { finish(false) }
            gateway.reading.catchUp(partition) {
                cancel()
                finish($0)
            }
        }
    }
}
