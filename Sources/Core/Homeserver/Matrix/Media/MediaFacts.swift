package import Encryption
package import MatrixModel
package import Primitives
import Projections

/// A fact that reserves a media ID for a later upload.
package struct MediaAwaited: FactPayload {
    package static var kind: UInt8 { 110 }
    package var restoreRule: RestoreRule { .undo }
    package var userID: UserID
    package var mediaID: String
    package var createdAt: WallTime
    package var until: WallTime
    /// The same user's reserved IDs that expired without an upload.
    package var expired: [String]

    package init(
        userID: UserID,
        mediaID: String,
        createdAt: WallTime,
        until: WallTime,
        expired: [String]
    ) {
        self.userID = userID
        self.mediaID = mediaID
        self.createdAt = createdAt
        self.until = until
        self.expired = expired
    }

    package func encode(into writer: inout ByteWriter) {
        writer.string(userID)
        writer.string(mediaID)
        writer.varint(createdAt)
        writer.varint(until)
        writer.strings(expired)
    }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        userID = try reader.string()
        mediaID = try reader.string()
        createdAt = try reader.wallTime()
        until = try reader.wallTime()
        expired = try reader.strings(limit: AwaitMedia.perUserMax)
    }

    package func apply(into rows: inout Projector, at place: FactPosition) throws {
        var usage = try rows[rows.keys.mediaUsage(userID)] ?? MediaUsageRow()
        usage.awaited.removeAll { expired.contains($0.mediaID) }
        usage.awaited.append(.init(mediaID: mediaID, until: until))
        rows.put(rows.keys.mediaUsage(userID), usage)
        for id in expired { rows.delete(rows.keys.media(id)) }
        let row = MediaRow(userID: userID, createdAt: createdAt, content: .awaited(until: until))
        rows.put(rows.keys.media(mediaID), row)
    }
}

/// A fact that records an uploaded file. Its ciphertext is already durable on a majority of nodes.
package struct MediaStored: FactPayload {
    package static var kind: UInt8 { 111 }
    package var restoreRule: RestoreRule { .media(.undoUpload(self)) }
    package var userID: UserID
    package var mediaID: String
    package var storedAt: WallTime
    package var blob: Digest
    package var size: UInt64
    package var sealed: [UInt8]

    package init(
        userID: UserID,
        mediaID: String,
        storedAt: WallTime,
        blob: Digest,
        size: UInt64,
        sealed: [UInt8]
    ) {
        self.userID = userID
        self.mediaID = mediaID
        self.storedAt = storedAt
        self.blob = blob
        self.size = size
        self.sealed = sealed
    }

    package func encode(into writer: inout ByteWriter) {
        writer.string(userID)
        writer.string(mediaID)
        writer.varint(storedAt)
        writer.raw(blob.bytes)
        writer.varint(size)
        writer.blob(sealed)
    }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        userID = try reader.string()
        mediaID = try reader.string()
        storedAt = try reader.wallTime()
        blob = Digest(try reader.raw(Digest.count))
        size = try reader.varint()
        sealed = Array(try reader.blob())
    }

    package func apply(into rows: inout Projector, at place: FactPosition) throws {
        var usage = try rows[rows.keys.mediaUsage(userID)] ?? MediaUsageRow()
        usage.awaited.removeAll { $0.mediaID == mediaID }
        usage.files += 1
        usage.bytes += size
        rows.put(rows.keys.mediaUsage(userID), usage)
        let stored = StoredMedia(blob: blob, size: size, index: place.index, sealed: sealed)
        let row = MediaRow(userID: userID, createdAt: storedAt, content: .stored(stored))
        rows.put(rows.keys.media(mediaID), row)
        rows.put(rows.keys.mediaOfUser(userID, mediaID), .empty)
        rows.put(rows.keys.blobChange(place.index, blob), BlobChangeRow(size: size))
        rows.notify(.media(mediaID: mediaID))
    }
}

/// A fact that removes files of one user from every node and every backup.
package struct MediaRemoved: FactPayload {
    package static var kind: UInt8 { 112 }
    package var restoreRule: RestoreRule { .media(.keepPurge(self)) }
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

    package func apply(into rows: inout Projector, at place: FactPosition) throws {
        var usage = try rows[rows.keys.mediaUsage(userID)] ?? MediaUsageRow()
        for id in mediaIDs {
            guard let row = try rows[rows.keys.media(id)], row.userID == userID else { continue }
            rows.delete(rows.keys.media(id))
            rows.delete(rows.keys.mediaOfUser(userID, id))
            rows.delete(rows.keys.deferredPurge(userID, id))
            usage.awaited.removeAll { $0.mediaID == id }
            if case .stored(let media) = row.content {
                usage.files -= min(usage.files, 1)
                usage.bytes -= min(usage.bytes, media.size)
                rows.delete(rows.keys.blobChange(media.index, media.blob))
                rows.put(rows.keys.blobChange(place.index, media.blob), BlobChangeRow(size: nil))
            }
            rows.notify(.media(mediaID: id))
        }
        if usage == MediaUsageRow() {
            rows.delete(rows.keys.mediaUsage(userID))
        } else {
            rows.put(rows.keys.mediaUsage(userID), usage)
        }
    }
}

/// A fact that quarantines a file or releases it from quarantine.
package struct MediaQuarantined: FactPayload {
    package static var kind: UInt8 { 113 }
    package var restoreRule: RestoreRule { .keepQuarantine(self) }
    package var mediaID: String
    package var isQuarantined: Bool

    package init(mediaID: String, isQuarantined: Bool) {
        self.mediaID = mediaID
        self.isQuarantined = isQuarantined
    }

    package func encode(into writer: inout ByteWriter) {
        writer.string(mediaID)
        writer.bool(isQuarantined)
    }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        mediaID = try reader.string()
        isQuarantined = try reader.bool()
    }

    package func apply(into rows: inout Projector, at place: FactPosition) throws {
        try rows.change(rows.keys.media(mediaID)) { $0.isQuarantined = isQuarantined }
        rows.notify(.media(mediaID: mediaID))
    }
}
