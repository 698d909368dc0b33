import ChangeFeeds
import Homeserver
import MatrixModel
import MatrixRules
import Primitives
import Sync
import Synchronization

/// What syncs need of an account again and again: its rooms, its user's wishes and its devices' keys. Each is
/// good for as long as the feed says that nothing changed of it since.
final class AccountCache: Sendable {
    struct Account: Sendable {
        let rooms: Dated<RoomStandings>
        let wanted: Dated<Wishes>
        let known: Dated<Devices>

        /// Sorted by partition.
        var standings: [RoomStanding] { rooms.value.all }
        var wishes: Wishes { wanted.value }
        var devices: Devices { known.value }
    }

    /// What others know of the account's devices, and what waits for them.
    struct Devices: Sendable {
        let tallies: [DeviceID: DeviceTallyRow]
        /// Whose keys there is a reason to look at again, by the log index that gave it.
        let news: [UserID: LogIndex]
    }

    /// Read at a log index of the account's partition.
    struct Dated<Value: Sendable>: Sendable {
        let value: Value
        let index: LogIndex

        /// - Parameter floor: from here on nothing of it changed; nil for unknown.
        func holds(since floor: LogIndex?) -> Bool { floor.map { $0 <= index } ?? false }
    }

    /// What a user wants to hear of others' events.
    struct Wishes: Sendable {
        /// Log index that changed them last; zero for never.
        let version: LogIndex
        /// Push rules, ready to judge.
        let rules: PushRuleSet
        /// The rules are the server's own.
        let areDefaults: Bool
        /// Users whose messages and invitations are not wanted (`m.ignored_user_list`).
        let ignored: Set<UserID>
    }

    private let kept: Mutex<RecentEntries<UserID, Account>>

    init(max: Int) { kept = Mutex(RecentEntries(max: max)) }

    /// An account whose parts are as they were or, where they changed, read again.
    /// - Parameter index: of the account's partition, up to which these reads are good.
    func account(
        _ userID: UserID,
        _ floors: AccountFloors,
        at index: LogIndex,
        standings: () throws -> RoomStandings,
        wishes: () throws -> Wishes,
        devices: () throws -> Devices
    ) rethrows -> Account {
        let known = kept.withLock { $0.find(userID) }
        let rooms = known?.rooms.holds(since: floors.memberships) == true ? known?.rooms : nil
        let wanted = known?.wanted.holds(since: floors.wishes) == true ? known?.wanted : nil
        let keys = known?.known.holds(since: floors.devices) == true ? known?.known : nil
        if let known, rooms != nil, wanted != nil, keys != nil { return known }
        let account = Account(
            rooms: try rooms ?? Dated(value: standings(), index: index),
            wanted: try wanted ?? Dated(value: wishes(), index: index),
            known: try keys ?? Dated(value: devices(), index: index)
        )
        kept.withLock { $0.keep(account, userID) }
        return account
    }

    func removeAll() { kept.withLock { $0.removeAll() } }
}
