package import Encryption
import Keyspace
package import MatrixModel
package import Primitives
package import Projections

/// A file that somebody uploaded, or is about to.
package struct MediaRow: Row {
    package enum Content: Sendable, Hashable {
        /// The media ID is reserved, and the upload must arrive before `until`.
        case awaited(until: WallTime)
        case stored(StoredMedia)
    }

    package var userID: UserID
    package var createdAt: WallTime
    /// Nobody gets it until somebody says otherwise.
    package var isQuarantined: Bool
    package var content: Content

    package init(userID: UserID, createdAt: WallTime, isQuarantined: Bool = false, content: Content)
    {
        self.userID = userID
        self.createdAt = createdAt
        self.isQuarantined = isQuarantined
        self.content = content
    }

    package func encode(into writer: inout ByteWriter) {
        writer.string(userID)
        writer.varint(createdAt)
        writer.bool(isQuarantined)
        switch content {
        case .awaited(let until):
            writer.bool(false)
            writer.varint(until)
        case .stored(let media):
            writer.bool(true)
            media.encode(into: &writer)
        }
    }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        userID = try reader.string()
        createdAt = try reader.wallTime()
        isQuarantined = try reader.bool()
        content =
            try reader.bool()
            ? .stored(try StoredMedia(from: &reader)) : .awaited(until: try reader.wallTime())
    }
}

/// Where a file is, and what opens it.
package struct StoredMedia: Sendable, Hashable {
    /// What encrypts it is called by its own SHA-256 (`Specs/Reference/Formats/Blob.md`).
    package var blob: Digest
    /// Bytes as they were uploaded.
    package var size: UInt64
    /// Log index that stored it.
    package var index: LogIndex
    /// Its key, type and name (`MediaDetails`), under the key of its owner.
    package var sealed: [UInt8]

    package init(blob: Digest, size: UInt64, index: LogIndex, sealed: [UInt8]) {
        self.blob = blob
        self.size = size
        self.index = index
        self.sealed = sealed
    }

    func encode(into writer: inout ByteWriter) {
        writer.raw(blob.bytes)
        writer.varint(size)
        writer.u64(index.raw)
        writer.blob(sealed)
    }

    init(from reader: inout ByteReader) throws(DecodeError) {
        blob = Digest(try reader.raw(Digest.count))
        size = try reader.varint()
        index = LogIndex(try reader.u64())
        sealed = Array(try reader.blob())
    }
}

/// What only those who may read a file are told of it.
package struct MediaDetails: Versioned {
    /// Opens this file and no other.
    package var key: [UInt8]
    package var type: String
    /// Empty for none.
    package var name: String

    package init(key: [UInt8], type: String, name: String) {
        self.key = key
        self.type = type
        self.name = name
    }

    package func encode(into writer: inout ByteWriter) {
        writer.blob(key)
        writer.string(type)
        writer.string(name)
    }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        key = Array(try reader.blob())
        type = try reader.string()
        name = try reader.string()
    }
}

/// What somebody has uploaded, in all.
package struct MediaTallyRow: Row {
    package struct Awaited: Sendable, Hashable {
        package var mediaID: String
        package var until: WallTime
        package init(mediaID: String, until: WallTime) {
            self.mediaID = mediaID
            self.until = until
        }
    }

    package var files: UInt64 = 0
    package var bytes: UInt64 = 0
    /// What has an ID and has not come, the oldest first.
    package var awaited: [Awaited] = []

    package init() {}

    package func encode(into writer: inout ByteWriter) {
        writer.varint(files)
        writer.varint(bytes)
        writer.varint(awaited.count)
        for one in awaited {
            writer.string(one.mediaID)
            writer.varint(one.until)
        }
    }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        files = try reader.varint()
        bytes = try reader.varint()
        awaited = try reader.list(limit: EntryBody.factsMax) { reader throws(DecodeError) in
            Awaited(mediaID: try reader.string(), until: try reader.wallTime())
        }
    }
}

/// What an entry said of a file's ciphertext: where copies are kept, this tells what came and what is to go.
package struct BlobNoteRow: Row {
    /// Bytes of the file as it was uploaded; nil where it is gone.
    package var size: UInt64?
    package init(size: UInt64?) { self.size = size }
    package func encode(into writer: inout ByteWriter) {
        writer.bool(size != nil)
        writer.varint(size ?? 0)
    }
    package init(from reader: inout ByteReader) throws(DecodeError) {
        let isThere = try reader.bool()
        let size = try reader.varint()
        self.size = isThere ? size : nil
    }
}

extension StateKeys {
    func media(_ id: String) -> RowKey<MediaRow> { RowKey(key(.media).last(id)) }
    func mediaOfUser(_ user: UserID, _ id: String) -> RowKey<BareRow> {
        RowKey(key(.mediaOfUser).text(user).last(id))
    }
    func mediaOfUser(_ user: UserID) -> RowPrefix<BareRow> {
        RowPrefix(key(.mediaOfUser).text(user))
    }
    func mediaTally(_ user: UserID) -> RowKey<MediaTallyRow> {
        RowKey(key(.mediaTally).last(user))
    }
    var mediaTallies: RowPrefix<MediaTallyRow> { RowPrefix(key(.mediaTally)) }
    func blobNote(_ index: LogIndex, _ blob: Digest) -> RowKey<BlobNoteRow> {
        RowKey(key(.blobLog).u64(index.raw).raw(blob.bytes))
    }
    func blobNotes(from index: LogIndex) -> RowKey<BlobNoteRow> {
        RowKey(key(.blobLog).u64(index.raw))
    }
    var blobNotes: RowPrefix<BlobNoteRow> { RowPrefix(key(.blobLog)) }
}

extension ItemBinding {
    package static func media(_ user: UserID, _ id: String) -> ItemBinding {
        ItemBinding(user: user.raw, kind: .media, name: id)
    }
}

/// A file's ciphertext that came, or is gone.
package struct BlobNote: Sendable, Hashable {
    package var index: LogIndex
    package var blob: Digest
    /// Nil where it is gone.
    package var size: UInt64?
}

extension StateReader {
    package func media(_ id: String) throws -> MediaRow? { try self[keys.media(id)] }

    package func mediaTally(of user: UserID) throws -> MediaTallyRow {
        try self[keys.mediaTally(user)] ?? MediaTallyRow()
    }

    /// Whoever has uploaded anything that is still there, or is about to.
    package func mediaTallies() throws -> [(name: UserID, row: MediaTallyRow)] {
        try named(keys.mediaTallies)
    }

    /// IDs of a user's files, some at a time.
    package func mediaIDs(of user: UserID, after id: String = "", limit: Int) throws -> [String] {
        var found: [String] = []
        try rows(keys.mediaOfUser(user), from: keys.mediaOfUser(user, id)) { key, _ in
            if let next = key.last(), next != id { found.append(next) }
            return found.count < limit
        }
        return found
    }

    /// What came and went behind an index, in order, some at a time: all of an entry, or nothing of it.
    package func blobNotes(behind index: LogIndex, limit: Int) throws -> [BlobNote] {
        var found: [BlobNote] = []
        try rows(keys.blobNotes, from: keys.blobNotes(from: index.next)) { key, row in
            guard let at = key.u64(), let blob = key.raw(Digest.count) else { return true }
            let note = BlobNote(index: LogIndex(at), blob: Digest(blob), size: row.size)
            if found.count >= limit, found.last?.index != note.index { return false }
            found.append(note)
            return true
        }
        return found
    }
}
