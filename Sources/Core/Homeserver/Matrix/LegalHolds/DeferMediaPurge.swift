import Keyspace
package import MatrixModel
package import Primitives
package import Projections

/// A command that quarantines files that a legal hold preserves, and marks them for removal after
/// the hold is lifted.
package struct DeferMediaPurge: CommandPayload {
    package var files: MediaPurgeDeferred

    package init(userID: UserID, mediaIDs: [String]) {
        files = MediaPurgeDeferred(userID: userID, mediaIDs: mediaIDs)
    }

    package static var kind: UInt8 { 240 }
    package func encode(into writer: inout ByteWriter) { files.encode(into: &writer) }
    package init(from reader: inout ByteReader) throws(DecodeError) {
        files = try MediaPurgeDeferred(from: &reader)
    }

    package var scopes: [ByteString] { [] }
    package var isAllowedOnLowDisk: Bool { true }
    package static var isUrgent: Bool { true }

    package func decide(
        in decider: inout Decider,
        _ context: DecisionContext
    ) throws -> Decision {
        .append([.mediaPurgeDeferred(files)], .done)
    }
}

/// A fact that quarantines files of one user and marks them for removal.
package struct MediaPurgeDeferred: FactPayload {
    package static var kind: UInt8 { 239 }
    package static var retention: Retention { .permanent }
    package var userID: UserID
    package var mediaIDs: [String]

    package init(userID: UserID, mediaIDs: [String]) {
        self.userID = userID
        self.mediaIDs = mediaIDs
    }

    package func encode(into writer: inout ByteWriter) {
        writer.string(userID)
        writer.strings(mediaIDs)
    }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        userID = try reader.string()
        mediaIDs = try reader.strings(limit: RemoveMedia.countMax)
    }

    package func apply(into rows: inout Projector, at position: FactPosition) throws {
        for id in mediaIDs {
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
