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
    final class Account: Sendable {
        let rooms: ValueAtIndex<RoomMemberships>
        let cachedPreferences: ValueAtIndex<NotificationPreferences>
        /// The users whose keys must be queried again, each with the log index of the change.
        let keyChanges: ValueAtIndex<[UserID: LogIndex]>
        /// The key and message counts of the devices that have synced since the counts changed.
        let deviceCounts: ValueAtIndex<[DeviceID: DeviceCountsRow]>

        init(
            rooms: ValueAtIndex<RoomMemberships>,
            cachedPreferences: ValueAtIndex<NotificationPreferences>,
            keyChanges: ValueAtIndex<[UserID: LogIndex]>,
            deviceCounts: ValueAtIndex<[DeviceID: DeviceCountsRow]>
        ) {
            self.rooms = rooms
            self.cachedPreferences = cachedPreferences
            self.keyChanges = keyChanges
            self.deviceCounts = deviceCounts
        }

        /// The user's room memberships, sorted by partition.
        var memberships: [RoomMembership] { rooms.value.all }
        var preferences: NotificationPreferences { cachedPreferences.value }

        /// The approximate size in bytes.
        fileprivate var cost: Int {
            let users: Int = keyChanges.value.count + preferences.ignored.count
            let rows: Int = memberships.count + deviceCounts.value.count
            let rules: Int = preferences.storedRuleBytes.map { 2_048 + 4 * $0 } ?? 0
            return 512 + rules + 112 * rows + 64 * users
        }
    }

    /// A value with the log index of the account's partition at which it was read.
    struct ValueAtIndex<Value: Sendable>: Sendable {
        var value: Value
        var index: LogIndex

        /// Returns the value if it is still current.
        ///
        /// - Parameter floor: The index after which the value has not changed, or nil if that is
        ///   unknown.
        func ifValid(since floor: LogIndex?) -> Self? { floor.flatMap { $0 <= index ? self : nil } }
    }

    /// A user's push rules, ignore list and invitation setting.
    struct NotificationPreferences: Sendable {
        /// The log index of the last change, or zero if there was none.
        let version: LogIndex
        /// The compiled push rules.
        let rules: PushRuleSet
        /// The size of the user's own rules as JSON, or nil if the rules are the server's defaults.
        let storedRuleBytes: Int?
        /// The users whose messages and invitations are ignored (`m.ignored_user_list`).
        let ignored: Set<UserID>
        /// Whether the user blocks all invitations (`m.invite_permission_config`).
        var blocksInvitations = false

        func hidesInvitation(from sender: UserID) -> Bool {
            blocksInvitations || ignored.contains(sender)
        }

        var areDefaults: Bool { storedRuleBytes == nil }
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
        _ requester: Requester,
        _ floors: AccountFloors,
        at index: LogIndex,
        memberships: () throws -> RoomMemberships,
        preferences: () throws -> NotificationPreferences,
        keyChanges: () throws -> [UserID: LogIndex],
        deviceCounts: () throws -> DeviceCountsRow
    ) rethrows -> Account {
        let known = cache.withLock { $0.find(requester.userID) }
        let rooms = known?.rooms.ifValid(since: floors.memberships)
        let cachedPreferences = known?.cachedPreferences.ifValid(since: floors.notificationSettings)
        let changes = known?.keyChanges.ifValid(since: floors.devices)
        let cachedCounts = known?.deviceCounts.ifValid(since: floors.deviceCounts)
        var counts = cachedCounts ?? ValueAtIndex(value: [:], index: index)
        if counts.value[requester.deviceID] == nil {
            counts.value[requester.deviceID] = try deviceCounts()
            counts.index = min(counts.index, index)
        } else if let known, rooms != nil, cachedPreferences != nil, changes != nil {
            return known
        }
        let account = Account(
            rooms: try rooms ?? ValueAtIndex(value: memberships(), index: index),
            cachedPreferences: try cachedPreferences
                ?? ValueAtIndex(value: preferences(), index: index),
            keyChanges: try changes ?? ValueAtIndex(value: keyChanges(), index: index),
            deviceCounts: counts
        )
        cache.withLock { $0.keep(account, requester.userID, cost: account.cost) }
        return account
    }

    func removeAll() { cache.withLock { $0.removeAll() } }
}
