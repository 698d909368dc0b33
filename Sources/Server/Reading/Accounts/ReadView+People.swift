import Homeserver
import Keyspace
package import MatrixModel
import MatrixRules
import Primitives
import Projections
import Synchronization

/// Somebody as the user directory shows them.
struct Person: Sendable {
    let userID: UserID
    let profile: Profile
    /// What a search looks at, in small letters.
    let name: String
    let localpart: String

    init(_ userID: UserID, _ profile: Profile) {
        self.userID = userID
        self.profile = profile
        name = profile.displayName?.lowercased() ?? ""
        localpart = userID.raw.dropFirst().prefix { $0 != ":" }.lowercased()
    }

    /// How well a term fits, 0 for best; nil where it does not.
    func rank(of term: String) -> Int? {
        if localpart == term || name == term || ByteString(userID) == ByteString(term) { return 0 }
        if localpart.hasPrefix(term) || name.hasPrefix(term) { return 1 }
        if name.contains(" " + term) { return 2 }
        return localpart.contains(term) || name.contains(term) || userID.raw.hasPrefix(term)
            ? 3 : nil
    }
}

/// All who have an account, for searches. To read them takes the longer the more there are, and is done anew
/// only after a hundred times as long: part of a name may find somebody that much later. Holds opened content.
final class PeopleCache: Sendable {
    private struct Known {
        var people: [Person] = []
        var validUntil = WallTime.zero
    }

    private let known = Mutex(Known())

    func people(now: () -> WallTime, _ read: () throws -> [Person]) rethrows -> [Person] {
        let begun = now()
        let kept = known.withLock { $0.validUntil > begun ? $0.people : nil }
        if let kept { return kept }
        let people = try read()
        let ended = max(now(), begun)
        known.withLock {
            $0 = Known(
                people: people,
                validUntil: ended.adding(milliseconds: 100 * ended.milliseconds(since: begun))
            )
        }
        return people
    }

    func removeAll() { known.withLock { $0 = Known() } }
}

extension ReadView {
    private static var peopleMax: Int { 50 }
    private static var peopleUsual: Int { 10 }

    /// `POST /user_directory/search`: by name, among all who have an account here and use it.
    package func people(
        named term: String,
        limit: Int?,
        by requester: Requester
    ) throws(MatrixError) -> [UInt8] {
        try answering {
            let limit = max(1, min(limit ?? Self.peopleUsual, Self.peopleMax))
            let term = searchTerm(term)
            var all = try service.opened.people.people(now: service.now) {
                try accounts().filter { !$0.isDeactivated && !$0.isSpeaker }
                    .map { Person($0.userID, try $0.profile()) }
            }
            // Who came since is found by their whole name.
            let name = term.hasPrefix("@") ? term : "@\(term):\(settings.serverName)"
            if let exact = UserID(name), !all.contains(where: { $0.userID == exact }),
                let account = try account(exact),
                !account.isDeactivated
            {
                all.append(Person(exact, try account.profile()))
            }
            let found = all.compactMap { person in
                person.userID == requester.userID
                    ? nil : person.rank(of: term).map { (rank: $0, person: person) }
            }
            .sorted { ($0.rank, $0.person.userID) < ($1.rank, $1.person.userID) }
            var writer = JSONWriter()
            writer.beginObject()
            writer.member("limited", found.count > limit)
            writer.key("results")
            writer.beginArray()
            for (_, person) in found.prefix(limit) {
                writer.beginObject()
                if let url = person.profile.avatarURL { writer.member("avatar_url", url) }
                if let name = person.profile.displayName { writer.member("display_name", name) }
                writer.member("user_id", person.userID)
                writer.endObject()
            }
            writer.endArray()
            writer.endObject()
            return writer.finish()
        }
    }

    /// `GET /mutual_rooms`: rooms that both are in.
    package func mutualRooms(
        with userID: UserID,
        from: String?,
        by requester: Requester
    ) throws(MatrixError) -> [UInt8] {
        try answering {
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
