import ChangeFeeds
import Homeserver
import MatrixModel
import MatrixRules
import Primitives
import Sync
import Synchronization

/// A cache of the account data that every sync needs: room memberships, notification preferences
/// and device key counts. Each part is valid until the change feed reports a change to it.
final class AccountCache: Sendable {
    struct Account: Sendable {
        let rooms: ValueAtIndex<RoomMemberships>
        let cachedPreferences: ValueAtIndex<NotificationPreferences>
        let known: ValueAtIndex<Devices>

        /// The user's room memberships, sorted by partition.
        var memberships: [RoomMembership] { rooms.value.all }
        var preferences: NotificationPreferences { cachedPreferences.value }
        var devices: Devices { known.value }

        /// The approximate size in bytes.
        fileprivate var cost: Int {
            let users: Int = devices.keyChanges.count + preferences.ignored.count
            let rows: Int = memberships.count + devices.counts.count
            return (preferences.areDefaults ? 512 : 2_048) + 112 * rows + 64 * users
        }
    }

    /// The key and message counts of the account's devices, and the device list changes for the
    /// account.
    struct Devices: Sendable {
        let counts: [DeviceID: DeviceCountsRow]
        /// The users whose keys must be queried again, each with the log index of the change.
        let keyChanges: [UserID: LogIndex]
    }

    /// A value with the log index of the account's partition at which it was read.
    struct ValueAtIndex<Value: Sendable>: Sendable {
        let value: Value
        let index: LogIndex

        /// Returns whether the value is still current.
        ///
        /// - Parameter floor: The index after which the value has not changed, or nil if that is
        ///   unknown.
        func isValid(since floor: LogIndex?) -> Bool { floor.map { $0 <= index } ?? false }
    }

    /// A user's push rules and ignore list.
    struct NotificationPreferences: Sendable {
        /// The log index of the last change, or zero if there was none.
        let version: LogIndex
        /// The compiled push rules.
        let rules: PushRuleSet
        /// Whether the rules are the server's defaults.
        let areDefaults: Bool
        /// The users whose messages and invitations are ignored (`m.ignored_user_list`).
        let ignored: Set<UserID>
    }

    private let cache: Mutex<CostBoundedCache<UserID, Account>>

    init(bytes: Int) {
        // A smaller cache would refuse an account with thousands of rooms.
        cache = Mutex(CostBoundedCache(max: max(8 << 20, bytes)))
    }

    /// Returns the cached account, after reloading the parts that have changed.
    ///
    /// - Parameter index: The log index of the account's partition up to which the closures' reads
    ///   are valid.
    func account(
        _ userID: UserID,
        _ floors: AccountFloors,
        at index: LogIndex,
        memberships: () throws -> RoomMemberships,
        preferences: () throws -> NotificationPreferences,
        devices: () throws -> Devices
    ) rethrows -> Account {
        let known = cache.withLock { $0.find(userID) }
        let rooms = known?.rooms.isValid(since: floors.memberships) == true ? known?.rooms : nil
        let cachedPreferences =
            known?.cachedPreferences.isValid(since: floors.notificationSettings) == true
            ? known?.cachedPreferences : nil
        let keys = known?.known.isValid(since: floors.devices) == true ? known?.known : nil
        if let known, rooms != nil, cachedPreferences != nil, keys != nil { return known }
        let account = Account(
            rooms: try rooms ?? ValueAtIndex(value: memberships(), index: index),
            cachedPreferences: try cachedPreferences
                ?? ValueAtIndex(value: preferences(), index: index),
            known: try keys ?? ValueAtIndex(value: devices(), index: index)
        )
        cache.withLock { $0.keep(account, userID, cost: account.cost) }
        return account
    }

    func removeAll() { cache.withLock { $0.removeAll() } }
}
