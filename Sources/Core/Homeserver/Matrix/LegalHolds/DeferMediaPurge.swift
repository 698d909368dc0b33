package import MatrixModel
package import Primitives
package import Projections

/// A command that quarantines files that a legal hold preserves, and marks them for removal after
/// the hold is lifted.
package struct DeferMediaPurge: CommandPayload {
    package var files: MediaRemoved

    package init(userID: UserID, mediaIDs: [String]) {
        files = MediaRemoved(userID: userID, mediaIDs: mediaIDs)
    }

    package static var kind: UInt8 { 240 }
    package func encode(into writer: inout ByteWriter) { files.encode(into: &writer) }
    package init(from reader: inout ByteReader) throws(DecodeError) {
        files = try MediaRemoved(from: &reader)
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

/// A fact that quarantines files of one user and marks them for removal.
package struct MediaPurgeDeferred: FactPayload {
    package static var kind: UInt8 { 239 }
    package var restoreRule: RestoreRule { .media(.keepDeferredPurge) }
    /// The removal that a legal hold prevents.
    package var purge: MediaRemoved

    package init(_ purge: MediaRemoved) { self.purge = purge }

    package func encode(into writer: inout ByteWriter) { purge.encode(into: &writer) }
    package init(from reader: inout ByteReader) throws(DecodeError) {
        purge = try MediaRemoved(from: &reader)
    }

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
