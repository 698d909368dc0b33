import Homeserver
package import MatrixModel
import MatrixRules
import Primitives
import Projections
import UnicodeText

extension ReadView {
    private static var resultsMax: Int { 50 }
    private static var resultsDefault: Int { 10 }

    /// Serves `POST /user_directory/search`, which searches the active local accounts by name.
    package func users(
        named term: String,
        limit: Int?,
        where isVisible: (UserID) -> Bool
    ) throws(MatrixError) -> [UInt8] {
        try mappingErrors {
            let limit = max(1, min(limit ?? Self.resultsDefault, Self.resultsMax))
            let query = SearchQuery(term)
            let found = try service.directoryUsers().values.compactMap { entry in
                entry.rank(of: query).map { (rank: $0, entry: entry) }
            }
            .filter { isVisible($0.entry.userID) }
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

    /// Searches the user directory for members of the given rooms, best match first.
    package func members(
        named term: String,
        of rooms: [RoomID]
    ) throws(MatrixError) -> [(userID: UserID, displayName: String?)] {
        try mappingErrors {
            let members = Set(try rooms.flatMap { try room($0)?.currentMembers() ?? [] })
            let query = SearchQuery(term)
            return try service.directoryUsers().values
                .filter { members.contains($0.userID) }
                .compactMap { entry in entry.rank(of: query).map { (rank: $0, entry: entry) } }
                .sorted { ($0.rank, $0.entry.userID) < ($1.rank, $1.entry.userID) }
                .prefix(Self.resultsMax).map { ($0.entry.userID, $0.entry.profile.displayName) }
        }
    }

    /// Serves `GET /mutual_rooms`: the rooms that both users have joined.
    ///
    /// - Parameter tokenName: The field of the response that holds the token of the next page.
    package func mutualRooms(
        with userID: UserID,
        from: String?,
        tokenName: StaticString,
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
                writer.member(tokenName, "o\(skipped + page.count)")
            }
            writer.endObject()
            return writer.finish()
        }
    }
}
