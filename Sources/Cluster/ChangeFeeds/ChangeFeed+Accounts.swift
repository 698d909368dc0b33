import Homeserver
package import MatrixModel
package import Primitives

/// Log indexes in an account's partition after which the account has had no further changes of each
/// kind.
package struct AccountChangeIndexes: Sendable, Equatable {
    /// The index after which the account has not been deactivated, and its device names, its public
    /// keys and the signatures that it made are unchanged.
    package internal(set) var lastKeys = LogIndex.zero
    package internal(set) var lastMembership = LogIndex.zero
}

/// Tracks the changes of accounts that other users read. Unlike `AccountFloors`, this includes the
/// accounts without a subscription.
extension ChangeFeed {
    /// The number of tracked accounts above which all of them are evicted.
    package static let accountsMax = 100_000

    /// Returns the indexes after which an account has had no further changes of each kind.
    /// Returns nil unless the feed has seen all changes up to `applied`.
    package func changeIndexes(
        ofAccount userID: UserID,
        in partition: PartitionID,
        asOf applied: LogIndex
    ) -> AccountChangeIndexes? {
        state.withLock { state in
            guard state.published(partition).map({ $0 >= applied }) == true,
                let floor = state.floors[partition.feedIndex]
            else { return nil }
            let known = state.accounts[userID] ?? AccountChangeIndexes()
            return AccountChangeIndexes(
                lastKeys: max(floor, known.lastKeys),
                lastMembership: max(floor, known.lastMembership)
            )
        }
    }
}

extension ChangeFeed.State {
    /// Records the account changes of a batch. Call it after `setPublished`.
    mutating func recordAccountChanges(_ changes: [Change], at applied: LogIndex) {
        for change in changes {
            switch change {
            // A repeated login, which revokes the device's token, can also rename the device.
            case .user(let user, .devices), .tokensRevoked(let user, _), .deactivated(let user):
                accounts[user, default: AccountChangeIndexes()].lastKeys = applied
            case .user(let user, .memberships):
                accounts[user, default: AccountChangeIndexes()].lastMembership = applied
            default: break
            }
        }
        guard accounts.count > ChangeFeed.accountsMax else { return }
        accounts = [:]
        raiseFloors()
    }
}
