package import Encryption
package import MatrixModel
package import Primitives
import Projections

/// A file has an ID, and is to be uploaded later.
package struct MediaAwaited: FactPayload {
    package static var kind: UInt8 { 110 }
    package static var retention: Retention { .passing }
    package var userID: UserID
    package var mediaID: String
    package var createdAt: WallTime
    package var until: WallTime
    /// IDs of the same user that nothing came for in time.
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

    package func fold(into rows: inout RowFolder, at place: FactPlace) throws {
        var tally = try rows[rows.keys.mediaTally(userID)] ?? MediaTallyRow()
        tally.awaited.removeAll { expired.contains($0.mediaID) }
        tally.awaited.append(.init(mediaID: mediaID, until: until))
        rows.put(rows.keys.mediaTally(userID), tally)
        for id in expired { rows.delete(rows.keys.media(id)) }
        let row = MediaRow(userID: userID, createdAt: createdAt, content: .awaited(until: until))
        rows.put(rows.keys.media(mediaID), row)
    }
}

/// A file was uploaded. Its ciphertext is on the disks of a majority.
package struct MediaStored: FactPayload {
    package static var kind: UInt8 { 111 }
    package static var retention: Retention { .kept }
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

    package func fold(into rows: inout RowFolder, at place: FactPlace) throws {
        var tally = try rows[rows.keys.mediaTally(userID)] ?? MediaTallyRow()
        tally.awaited.removeAll { $0.mediaID == mediaID }
        tally.files += 1
        tally.bytes += size
        rows.put(rows.keys.mediaTally(userID), tally)
        let stored = StoredMedia(blob: blob, size: size, index: place.index, sealed: sealed)
        let row = MediaRow(userID: userID, createdAt: storedAt, content: .stored(stored))
        rows.put(rows.keys.media(mediaID), row)
        rows.put(rows.keys.mediaOfUser(userID, mediaID), .empty)
        rows.put(rows.keys.blobNote(place.index, blob), BlobNoteRow(size: size))
        rows.note(.media(mediaID: mediaID))
    }
}

/// Files of one user are gone, from every node and every backup.
package struct MediaRemoved: FactPayload {
    package static var kind: UInt8 { 112 }
    package static var retention: Retention { .kept }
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

    package func fold(into rows: inout RowFolder, at place: FactPlace) throws {
        var tally = try rows[rows.keys.mediaTally(userID)] ?? MediaTallyRow()
        for id in mediaIDs {
            guard let row = try rows[rows.keys.media(id)], row.userID == userID else { continue }
            rows.delete(rows.keys.media(id))
            rows.delete(rows.keys.mediaOfUser(userID, id))
            tally.awaited.removeAll { $0.mediaID == id }
            if case .stored(let media) = row.content {
                tally.files -= min(tally.files, 1)
                tally.bytes -= min(tally.bytes, media.size)
                rows.delete(rows.keys.blobNote(media.index, media.blob))
                rows.put(rows.keys.blobNote(place.index, media.blob), BlobNoteRow(size: nil))
            }
            rows.note(.media(mediaID: id))
        }
        if tally == MediaTallyRow() {
            rows.delete(rows.keys.mediaTally(userID))
        } else {
            rows.put(rows.keys.mediaTally(userID), tally)
        }
    }
}

/// Nobody gets a file any more, or everybody does again.
package struct MediaQuarantined: FactPayload {
    package static var kind: UInt8 { 113 }
    package static var retention: Retention { .passing }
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

    package func fold(into rows: inout RowFolder, at place: FactPlace) throws {
        try rows.change(rows.keys.media(mediaID)) { $0.isQuarantined = isQuarantined }
        rows.note(.media(mediaID: mediaID))
    }
}
