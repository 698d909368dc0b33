import Homeserver
import MatrixModel
import Primitives
import Synchronization

/// The caches with which a page of rooms or accounts reads only the rows of its own items. Some
/// hold decrypted content, so they must be emptied when keys are destroyed.
final class DirectoryCache: Sendable {
    /// The number of rooms or accounts above which an index is not retained.
    private static let entriesMax = 500_000

    let accounts = FeedIndex<UserID, ListedAccount>(max: entriesMax)
    let users = FeedIndex<UserID, UserDirectoryEntry>(max: entriesMax)
    let groupsByUser = FeedIndex<UserID, [UserGroupRow]>(max: entriesMax)
    let rooms = FeedIndex<RoomID, Void>(max: entriesMax)
    let publishedRooms = FeedIndex<RoomID, Void>(max: entriesMax)
    let summaries: RoomValueCache<PublicRoom>
    let titles: RoomValueCache<ListedRoom.Title>
    let sizes: RoomValueCache<ListedRoom.Size>
    let kinds: RoomValueCache<RoomKind>
    let activity: RoomValueCache<WallTime>
    let walks: HierarchyWalks

    /// - Parameter bytes: The approximate memory limit of all caches except the indexes.
    init(bytes: Int) {
        summaries = RoomValueCache(bytes: bytes / 4) { $0.cost }
        titles = RoomValueCache(bytes: bytes / 4) { $0.cost }
        sizes = RoomValueCache(bytes: bytes / 8)
        kinds = RoomValueCache(bytes: bytes / 8)
        activity = RoomValueCache(bytes: bytes / 8)
        walks = HierarchyWalks(bytes: bytes / 8)
    }

    func handle(_ change: Change) {
        switch change {
        case .profile(let user), .deactivated(let user):
            accounts.invalidate(user)
            users.invalidate(user)
        case .groups: groupsByUser.removeAll()
        case .roomListing(let room):
            rooms.invalidate(room)
            publishedRooms.invalidate(room)
        default: break
        }
    }

    func removeAll() {
        accounts.removeAll()
        users.removeAll()
        groupsByUser.removeAll()
        rooms.removeAll()
        publishedRooms.removeAll()
        summaries.removeAll()
        titles.removeAll()
        sizes.removeAll()
        kinds.removeAll()
        activity.removeAll()
        walks.removeAll()
    }
}
