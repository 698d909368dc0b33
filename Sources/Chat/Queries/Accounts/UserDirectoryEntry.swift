import Homeserver
import MatrixModel
import Primitives
import Projections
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

extension ReadService {
    /// Returns the users that the directory lists, from the partitions that are in service.
    func directoryUsers() throws -> [UserID: UserDirectoryEntry] {
        try caches.directory.users.accountEntries(self, UserDirectoryEntry.init)
    }
}
