package import Encryption
package import MatrixModel
package import Primitives
package import Projections

extension BlobChangeRow {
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
