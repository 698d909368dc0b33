package import MatrixModel
package import Primitives
package import Projections

extension DeferMediaPurge {
    package init(userID: UserID, mediaIDs: [String]) {
        files = MediaRemoved(userID: userID, mediaIDs: mediaIDs)
    }

    package var scopes: [ByteString] { [] }
    package var isAllowedOnLowDisk: Bool { true }
    package static var isUrgent: Bool { true }

    package func decide(
        in decider: inout Decider,
        _ context: DecisionContext
    ) throws -> Decision {
        .append([.mediaPurgeDeferred(MediaPurgeDeferred(files))], .done)
    }
}

extension MediaPurgeDeferred {
    package var restoreRule: RestoreRule { .media(.keepDeferredPurge) }

    package func apply(into rows: inout Projector, at position: FactPosition) throws {
        let userID = purge.userID
        for id in purge.mediaIDs {
            guard var row = try rows[rows.keys.media(id)], row.userID == userID else { continue }
            row.isQuarantined = true
            rows.put(rows.keys.media(id), row)
            rows.put(rows.keys.deferredPurge(userID, id), .empty)
            rows.notify(.media(mediaID: id))
        }
    }
}

extension StateKeys {
    func deferredPurge(_ user: UserID, _ id: String) -> RowKey<BareRow> {
        RowKey(key(.deferredPurge).text(user).last(id))
    }
    func deferredPurges(_ user: UserID) -> RowPrefix<BareRow> {
        RowPrefix(key(.deferredPurge).text(user))
    }
}

extension StateReader {
    /// Returns the IDs of a user's files that must be removed once no legal hold preserves them.
    package func deferredPurges(of user: UserID) throws -> [ByteString] {
        try named(keys.deferredPurges(user), as: ByteString.self).map(\.name)
    }
}
