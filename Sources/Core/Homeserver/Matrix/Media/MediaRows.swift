package import Encryption
package import MatrixModel
package import Primitives
package import Projections

/// The metadata of an uploaded file or of a pending upload.
package struct MediaRow: Row {
    /// The upload state of a file.
    package enum Content: Sendable, Hashable {
        /// The media ID is reserved, and the upload must arrive before `until`.
        case awaited(until: WallTime)
        case stored(StoredMedia)
    }

    package var userID: UserID
    package var createdAt: WallTime
    /// Whether downloads are blocked until the file is released from quarantine.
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

/// The location of a file's ciphertext and the encrypted details needed to decrypt it.
package struct StoredMedia: Sendable, Hashable {
    /// The SHA-256 digest of the ciphertext, which names the blob. See
    /// `Specs/Formats/Blob.md`.
    package var blob: Digest
    /// The size of the plaintext, in bytes.
    package var size: UInt64
    /// The index of the log entry that stored the file.
    package var index: LogIndex
    /// The file's `MediaDetails`, encrypted with the owner's key until a `HeldFileRetained`.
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

/// The key, content type and name of a file, which only users who may read the file receive.
package struct MediaDetails: Versioned {
    /// The key that decrypts this file only.
    package var key: [UInt8]
    package var type: String
    /// The file name, or empty if there is none.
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

/// A user's total media usage and pending uploads.
package struct MediaUsageRow: Row {
    /// A reserved media ID and its expiry time.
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
    /// The reserved IDs whose upload has not arrived, oldest first.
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

/// A row that records that a log entry added or removed a blob. Stores of blob copies use these
/// rows to find what to copy and what to delete.
package struct BlobChangeRow: Row {
    /// The size of the plaintext in bytes, or nil if the blob was removed.
    package var size: UInt64?
    package init(size: UInt64?) { self.size = size }
    package func encode(into writer: inout ByteWriter) {
        writer.bool(size != nil)
        writer.varint(size ?? 0)
    }
    package init(from reader: inout ByteReader) throws(DecodeError) {
        let exists = try reader.bool()
        let size = try reader.varint()
        self.size = exists ? size : nil
    }
}

extension StateKeys {
    func media(_ id: String) -> RowKey<MediaRow> { RowKey(key(.media).last(id)) }
    var allMedia: RowPrefix<MediaRow> { RowPrefix(key(.media)) }
    func mediaOfUser(_ user: UserID, _ id: String) -> RowKey<BareRow> {
        RowKey(key(.mediaOfUser).text(user).last(id))
    }
    func mediaOfUser(_ user: UserID) -> RowPrefix<BareRow> {
        RowPrefix(key(.mediaOfUser).text(user))
    }
    func mediaUsage(_ user: UserID) -> RowKey<MediaUsageRow> {
        RowKey(key(.mediaCounts).last(user))
    }
    var allMediaUsage: RowPrefix<MediaUsageRow> { RowPrefix(key(.mediaCounts)) }
    func blobChange(_ index: LogIndex, _ blob: Digest) -> RowKey<BlobChangeRow> {
        RowKey(key(.blobLog).u64(index.raw).raw(blob.bytes))
    }
    func blobChanges(from index: LogIndex) -> RowKey<BlobChangeRow> {
        RowKey(key(.blobLog).u64(index.raw))
    }
    var blobChanges: RowPrefix<BlobChangeRow> { RowPrefix(key(.blobLog)) }
}

extension ItemBinding {
    package static func media(_ user: UserID, _ id: String) -> ItemBinding {
        ItemBinding(user: user.raw, kind: .media, name: id)
    }
}

/// The addition or removal of a blob at a log index.
package struct BlobChange: Sendable, Hashable {
    package var index: LogIndex
    package var blob: Digest
    /// The size of the plaintext in bytes, or nil if the blob was removed.
    package var size: UInt64?

    package init(index: LogIndex, blob: Digest, size: UInt64?) {
        self.index = index
        self.blob = blob
        self.size = size
    }
}

extension StateReader {
    package func media(_ id: String) throws -> MediaRow? { try self[keys.media(id)] }

    /// Returns the IDs of the files from `first` onwards that have the same abbreviation.
    package func mediaIDs(abbreviatedLike first: MediaID) throws -> [MediaID] {
        var found: [MediaID] = []
        try rows(keys.allMedia, from: keys.media(first.text)) { key, _ in
            guard let text = key.last(), let id = MediaID(text),
                id.abbreviation == first.abbreviation
            else { return false }
            found.append(id)
            return true
        }
        return found
    }

    /// Returns the IDs of the files that consist of one of `blobs`. It may read every file's row.
    package func mediaIDs(storedIn blobs: Set<Digest>) throws -> [MediaID] {
        var found: [MediaID] = []
        try rows(keys.allMedia) { key, row in
            if case .stored(let file) = row.content, blobs.contains(file.blob),
                let text = key.last(), let id = MediaID(text)
            {
                found.append(id)
            }
            return found.count < blobs.count
        }
        return found
    }

    package func mediaUsage(of user: UserID) throws -> MediaUsageRow {
        try self[keys.mediaUsage(user)] ?? MediaUsageRow()
    }

    /// Returns the usage of every user who has stored files or pending uploads.
    package func allMediaUsage() throws -> [(name: UserID, row: MediaUsageRow)] {
        try named(keys.allMediaUsage)
    }

    /// Returns up to `limit` IDs of a user's files that follow `id`.
    package func mediaIDs(of user: UserID, after id: String = "", limit: Int) throws -> [String] {
        var found: [String] = []
        try rows(keys.mediaOfUser(user), from: keys.mediaOfUser(user, id)) { key, _ in
            if let next = key.last(), next != id { found.append(next) }
            return found.count < limit
        }
        return found
    }

    /// Returns the blob changes after `index`, in order. The result may exceed `limit`, because the
    /// changes of one log entry are never split.
    package func blobChanges(after index: LogIndex, limit: Int) throws -> [BlobChange] {
        var found: [BlobChange] = []
        try rows(keys.blobChanges, from: keys.blobChanges(from: index.next)) { key, row in
            guard let at = key.u64(), let blob = key.raw(Digest.count) else { return true }
            let change = BlobChange(index: LogIndex(at), blob: Digest(blob), size: row.size)
            if found.count >= limit, found.last?.index != change.index { return false }
            found.append(change)
            return true
        }
        return found
    }
}
