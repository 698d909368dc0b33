import Homeserver
import Keyspace
package import MatrixModel
import MatrixRules
import Primitives
import Projections
import Synchronization

/// A user as shown in the user directory.
struct UserDirectoryEntry: Sendable {
    let userID: UserID
    let profile: Profile
    /// The display name in lower case, for searching.
    let name: String
    let localpart: String

    init(_ userID: UserID, _ profile: Profile) {
        self.userID = userID
        self.profile = profile
        name = profile.displayName?.lowercased() ?? ""
        localpart = userID.raw.dropFirst().prefix { $0 != ":" }.lowercased()
    }

    /// Returns how well `term` matches, where 0 is best, or nil if it does not match.
    func rank(of term: String) -> Int? {
        if localpart == term || name == term || ByteString(userID) == ByteString(term) { return 0 }
        if localpart.hasPrefix(term) || name.hasPrefix(term) { return 1 }
        if name.contains(" " + term) { return 2 }
        return localpart.contains(term) || name.contains(term) || userID.raw.hasPrefix(term)
            ? 3 : nil
    }
}

/// A cache of all users for directory searches. It holds decrypted content.
///
/// Loading takes longer the more users there are, so the list stays valid for 100 times as long as
/// it took to load. A search for part of a name can be out of date by that much.
final class UserDirectoryCache: Sendable {
    private struct Known {
        var users: [UserDirectoryEntry] = []
        var validUntil = WallTime.zero
    }

    private let known = Mutex(Known())

    func users(
        now: () -> WallTime,
        _ read: () throws -> [UserDirectoryEntry]
    ) rethrows -> [UserDirectoryEntry] {
        let begun = now()
        let kept = known.withLock { $0.validUntil > begun ? $0.users : nil }
        if let kept { return kept }
        let users = try read()
        let ended = max(now(), begun)
        known.withLock {
            $0 = Known(
                users: users,
                validUntil: ended.adding(milliseconds: 100 * ended.milliseconds(since: begun))
            )
        }
        return users
    }

    func removeAll() { known.withLock { $0 = Known() } }
}

extension ReadView {
    private static var resultsMax: Int { 50 }
    private static var resultsDefault: Int { 10 }

    /// Serves `POST /user_directory/search`, which searches all active local accounts by name.
    package func users(
        named term: String,
        limit: Int?,
        by requester: Requester
    ) throws(MatrixError) -> [UInt8] {
        try mappingErrors {
            let limit = max(1, min(limit ?? Self.resultsDefault, Self.resultsMax))
            let term = searchTerm(term)
            var all = try service.caches.users.users(now: service.now) {
                try accounts().filter { !$0.isDeactivated && !$0.isServerNoticesUser }
                    .map { UserDirectoryEntry($0.userID, try $0.profile()) }
            }
            // An account that is newer than the cache is found by its exact name.
            let name = term.hasPrefix("@") ? term : "@\(term):\(settings.serverName)"
            if let exact = UserID(name), !all.contains(where: { $0.userID == exact }),
                let account = try account(exact),
                !account.isDeactivated
            {
                all.append(UserDirectoryEntry(exact, try account.profile()))
            }
            let found = all.compactMap { entry in
                entry.userID == requester.userID
                    ? nil : entry.rank(of: term).map { (rank: $0, entry: entry) }
            }
            .sorted { ($0.rank, $0.entry.userID) < ($1.rank, $1.entry.userID) }
            var writer = JSONWriter()
            writer.beginObject()
            writer.member("limited", found.count > limit)
            writer.key("results")
            writer.beginArray()
            for (_, entry) in found.prefix(limit) {
                writer.beginObject()
                if let url = entry.profile.avatarURL { writer.member("avatar_url", url) }
                if let name = entry.profile.displayName { writer.member("display_name", name) }
                writer.member("user_id", entry.userID)
                writer.endObject()
            }
            writer.endArray()
            writer.endObject()
            return writer.finish()
        }
    }

    /// Serves `GET /mutual_rooms`: the rooms that both users have joined.
    package func mutualRooms(
        with userID: UserID,
        from: String?,
        by requester: Requester
    ) throws(MatrixError) -> [UInt8] {
        try mappingErrors {
            let skipped = try offset(from)
            let theirs = Set(try rooms(of: userID))
            let shared = try rooms(of: requester.userID).filter { theirs.contains($0) }.sorted()
            let page = shared.dropFirst(skipped).prefix(settings.pageEventsMax)
            var writer = JSONWriter()
            writer.beginObject()
            writer.member("count", shared.count)
            writer.key("joined")
            writer.array { for room in page { $0.string(room) } }
            if skipped + page.count < shared.count {
                writer.member("next_batch", "o\(skipped + page.count)")
            }
            writer.endObject()
            return writer.finish()
        }
    }
}
