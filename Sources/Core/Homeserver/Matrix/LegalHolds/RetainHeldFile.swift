import Encryption
package import MatrixModel
package import Primitives
import Projections

/// A command that lets a file outlast the erasure of its uploader, because a legal hold preserves
/// the file. It encrypts the file's key with another user key, and drops the file's name.
package struct RetainHeldFile: CommandPayload {
    package var userID: UserID
    package var mediaID: String
    /// The ID of a user key that is never destroyed.
    package var keyID: UInt64

    package init(userID: UserID, mediaID: String, keyID: UInt64) {
        (self.userID, self.mediaID, self.keyID) = (userID, mediaID, keyID)
    }

    package static var kind: UInt8 { 241 }

    package func encode(into writer: inout ByteWriter) {
        writer.string(userID)
        writer.string(mediaID)
        writer.varint(keyID)
    }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        userID = try reader.string()
        mediaID = try reader.string()
        keyID = try reader.varint()
    }

    package var scopes: [ByteString] { [AwaitMedia.scope(of: userID)] }
    package var isAllowedOnLowDisk: Bool { true }
    package static var isUrgent: Bool { true }

    package func decide(
        in decider: inout Decider,
        _ context: DecisionContext
    ) throws -> Decision {
        guard let row = try decider.rows.media(mediaID), row.userID == userID,
            case .stored(let media) = row.content,
            let oldID = try? ItemSealer.keyID(of: media.sealed[...]).raw, oldID != keyID
        else { return .repeated(.done, after: .zero) }
        switch (decider.userKey(oldID, toOpen: media.sealed), decider.userKey(keyID)) {
        case (.absent, _), (_, .absent): return .parked
        case (.found(let old), .found(let new)):
            let binding = ItemBinding.media(userID, mediaID)
            // A file that is already unreadable must not stop the erasure.
            guard let bytes = try? ItemSealer.open(media.sealed, for: binding, with: old),
                var details = try? MediaDetails(versioned: bytes[...])
            else { return .repeated(.done, after: .zero) }
            details.name = ""
            let sealed = decider.encrypt(details.withVersion(), binding, new)
            let fact = HeldFileRetained(userID: userID, mediaID: mediaID, sealed: sealed)
            return .append([.heldFileRetained(fact)], .done)
        case (.destroyed, _), (.lost, _): return .repeated(.done, after: .zero)
        default: return .rejected(.keyLost("a held file"))
        }
    }
}

/// A fact that replaces the encrypted details of a file, quarantines the file and marks it for
/// removal after the legal holds are lifted.
package struct HeldFileRetained: FactPayload {
    package static var kind: UInt8 { 241 }
    /// The uploader's key stays destroyed, so the restored details would be unreadable.
    package var restoreRule: RestoreRule { .media(.keepDeferredPurge) }
    package var encryptedItems: [[UInt8]] { [sealed] }
    package var userID: UserID
    package var mediaID: String
    /// The new `StoredMedia.sealed`.
    package var sealed: [UInt8]

    package init(userID: UserID, mediaID: String, sealed: [UInt8]) {
        (self.userID, self.mediaID, self.sealed) = (userID, mediaID, sealed)
    }

    package func encode(into writer: inout ByteWriter) {
        writer.string(userID)
        writer.string(mediaID)
        writer.blob(sealed)
    }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        userID = try reader.string()
        mediaID = try reader.string()
        sealed = Array(try reader.blob())
    }

    package func apply(into rows: inout Projector, at position: FactPosition) throws {
        guard var row = try rows[rows.keys.media(mediaID)], row.userID == userID,
            case .stored(var media) = row.content
        else { return }
        media.sealed = sealed
        row.content = .stored(media)
        rows.put(rows.keys.media(mediaID), row)
        try MediaPurgeDeferred(MediaRemoved(userID: userID, mediaIDs: [mediaID]))
            .apply(into: &rows, at: position)
    }
}
