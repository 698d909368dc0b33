import Encryption
package import Primitives

extension RetainHeldFile {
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

extension HeldFileRetained {
    /// The uploader's key stays destroyed, so the restored details would be unreadable.
    package var restoreRule: RestoreRule { .media(.keepDeferredPurge) }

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
