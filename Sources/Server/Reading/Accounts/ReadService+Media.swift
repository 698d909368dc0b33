import ChangeFeeds
package import Encryption
package import Homeserver
import Keyspace
package import MatrixModel
package import Primitives

/// An uploaded file, with what opens it.
package struct MediaView: Sendable {
    package let userID: UserID
    package let isQuarantined: Bool
    package let media: StoredMedia
    package let key: SecretKey
    package let type: String
    /// Empty for none.
    package let name: String
}

extension ReadService {
    /// Calls `body` with the ID of an uploaded file that came, is gone, or may not be had.
    package func whenMediaChanges(_ body: @escaping @Sendable (String) -> Void) {
        feed.observe { change in
            if case .media(let id) = change { body(id) }
        }
    }

    /// What this node's rows say of a file, and the leaders' word where they know of none.
    package func mediaRow(_ id: MediaID) async throws -> MediaRow? {
        guard map.all.contains(id.partition) else { return nil }
        let known = try answering { try view().reader(id.partition).media(id.text) }
        if case .stored? = known?.content { return known }
        let newest = try await latest(in: id.partition)
        return try answering { try newest.reader(id.partition).media(id.text) }
    }

    /// Opens what a row says. Nil where its owner was erased.
    package func media(_ id: MediaID, _ row: MediaRow) throws(MatrixError) -> MediaView? {
        guard case .stored(let media) = row.content else { return nil }
        return try answering {
            let binding = ItemBinding.media(row.userID, id.text)
            guard var bytes = try renderer.opener.open(media.sealed, for: binding) else {
                return nil
            }
            defer { Cipher.wipe(&bytes) }
            var details = try MediaDetails(versioned: bytes[...])
            defer { Cipher.wipe(&details.key) }
            return MediaView(
                userID: row.userID,
                isQuarantined: row.isQuarantined,
                media: media,
                key: SecretKey(details.key),
                type: details.type,
                name: details.name
            )
        }
    }

    /// Whoever has uploaded something that is still there.
    package func usersWithMedia(in partition: PartitionID) throws(MatrixError) -> [UserID] {
        try answering { try view().reader(partition).mediaTallies().map(\.name) }
    }

    /// Whether nothing of an account can be read any more.
    package func isErased(_ account: AccountView) -> Bool {
        if case .destroyed = renderer.opener.key(account.keyID) { true } else { false }
    }

    /// What a user has uploaded, as this node knows it.
    package func mediaTally(of userID: UserID) throws(MatrixError) -> MediaTallyRow {
        try answering { try view().home(of: userID).mediaTally(of: userID) }
    }
}
