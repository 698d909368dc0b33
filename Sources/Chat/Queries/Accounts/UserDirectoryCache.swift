import Homeserver
import MatrixModel
import Primitives
import Projections
import Synchronization
import UnicodeText

/// A user as shown in the user directory.
struct UserDirectoryEntry: Sendable {
    let userID: UserID
    let profile: Profile
    let isExternal: Bool
    private let name: SearchText
    /// The user ID without its sigil.
    private let id: SearchText
    private let words: SearchText

    /// Returns nil for an account that the directory does not list.
    init?(_ account: AccountView) throws {
        guard !account.isDeactivated, !account.isServerNoticesUser else { return nil }
        userID = account.userID
        profile = try account.profile()
        isExternal = account.kind.isExternal
        name = SearchText(profile.displayName)
        id = SearchText(String(userID.raw.dropFirst()))
        words = SearchText(String(userID.localpart), profile.displayName)
    }

    /// Returns how well `query` matches, where 0 is best, or nil if it does not match.
    func rank(of query: SearchQuery) -> Int? {
        let hasSigil = query.phrase.first == UInt8(ascii: "@")
        let wantedID = query.phrase.dropFirst(hasSigil ? 1 : 0)
        let localpart = id.bytes.prefix { $0 != UInt8(ascii: ":") }
        // Users choose their display names, so a name that imitates a user ID ranks lower.
        if localpart == wantedID || id.bytes[...] == wantedID { return 0 }
        if name.bytes == query.phrase { return 1 }
        if id.bytes.starts(with: wantedID) || name.bytes.starts(with: query.phrase) { return 2 }
        if hasSigil, wantedID.contains(UInt8(ascii: ":")) { return nil }
        guard query.matches(words) else { return nil }
        return query.matchesWordStarts(words) ? 3 : 4
    }
}

/// A cache of all users for directory searches. It holds decrypted content.
///
/// The first search reads all accounts. Later searches read only the accounts that the change feed
/// has reported since, so the result is never stale.
final class UserDirectoryCache: Sendable {
    private struct Directory {
        let partitions: [PartitionID]
        var users: [UserID: UserDirectoryEntry] = [:]
    }

    private struct State {
        /// Nil before the first search and during an update.
        var directory: Directory?
        var changed: Set<UserID> = []
        /// The number of calls to `removeAll`.
        var generation = 0
    }

    private let state = Mutex(State())
    /// The lock that serialises updates. The change feed never waits for it.
    private let updating = Mutex(())

    /// Returns the listed users of the partitions that this node serves.
    func users(_ service: ReadService) throws -> [UserID: UserDirectoryEntry] {
        try updating.withLock { _ in
            var taken = state.withLock { state in
                defer { (state.directory, state.changed) = (nil, []) }
                return state
            }
            // A view that is created now contains all changes that were reported.
            let view = service.view()
            var directory = Directory(partitions: view.served)
            if taken.directory?.partitions == view.served, let known = taken.directory.take() {
                directory = known
                for user in taken.changed
                where view.served.contains(service.partition(of: user)) {
                    directory.users[user] = try view.account(user).flatMap {
                        try UserDirectoryEntry($0)
                    }
                }
            } else {
                for account in try view.accounts() {
                    directory.users[account.userID] = try UserDirectoryEntry(account)
                }
            }
            state.withLock { [directory, generation = taken.generation] in
                if $0.generation == generation { $0.directory = directory }
            }
            return directory.users
        }
    }

    func invalidate(_ user: UserID) { state.withLock { _ = $0.changed.insert(user) } }

    func removeAll() { state.withLock { $0 = State(generation: $0.generation + 1) } }
}
