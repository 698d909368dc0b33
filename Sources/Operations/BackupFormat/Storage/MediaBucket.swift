package import Blobs
package import Encryption
import Platform
import Primitives
import Synchronization

/// The untrusted objects of a media store. Every operation blocks.
///
/// See `Specs/Formats/MediaStore.md`.
package struct MediaBucket: Sendable {
    private static let marker = "media-store"
    /// Several jobs find an outdated marker at once, and a directory refuses a second writer.
    private static let markerLock = Mutex(())

    private var storage: any BackupStorage
    /// The store's ID. A late request for a removed store cannot affect a new one in its location.
    package let id: UInt64
    private let owner: String

    /// Refers to a store without accessing it.
    ///
    /// - Parameter owner: The result of `owner(cluster:timeline:historyID:)`.
    package init(_ storage: any BackupStorage, id: UInt64, owner: String) {
        self.storage = storage
        self.id = id
        self.owner = owner
    }

    /// Returns the name of a cluster in a marker.
    ///
    /// - Parameter historyID: The ID of the cluster's last restore, or 0.
    package static func owner(cluster: String, timeline: UInt64, historyID: UInt64) -> String {
        "\(cluster)-\(timeline)-\(historyID)"
    }

    /// Creates a store in an unused location, or returns the store that `owner` already has there.
    package static func claim(_ storage: any BackupStorage, for owner: String) throws -> MediaBucket
    {
        let text = String(decoding: try storage.read(marker) ?? [], as: UTF8.self)
        let found =
            text.hasSuffix(" \(owner)\n") ? UInt64(text.prefix { $0 != " " }, radix: 16) : nil
        let bucket = MediaBucket(storage, id: found ?? .random(in: .min ... .max), owner: owner)
        try bucket.prepare()
        return bucket
    }

    /// Returns the same store with a fence for its changes. The result has its own rclone process,
    /// because revoking the fence during an upload kills that process.
    package func fenced(by fence: any WriteFence) -> MediaBucket {
        var copy = self
        switch storage {
        case let remote as RemoteStorage:
            let shared = remote.rclone
            let own = Rclone(shared.settings, path: shared.path, spool: shared.spool)
            copy.storage = RemoteStorage(own, fence: fence)
        case let local as DirectoryStorage:
            copy.storage = DirectoryStorage(local.path, fence: fence)
        default: preconditionFailure("this storage cannot be written")
        }
        return copy
    }

    // MARK: The marker

    private var markerText: [UInt8] { Array("\(String(id, radix: 16)) \(owner)\n".utf8) }

    /// Marks the location as this store, and tests the permissions.
    package func prepare() throws {
        guard try storage.read(BackupTarget.identity) == nil else {
            throw StorageError(message: "the location contains a backup; choose an empty one")
        }
        let isMarked = try hasMarker()
        try storage.prepare([])
        try storage.write(markerText, as: "canary")
        try storage.remove("canary")
        _ = try objects(in: 0)
        if !isMarked { try storage.write(markerText, as: Self.marker) }
        try checkMarker()
    }

    /// Throws if a location contains the media store of any cluster.
    package static func checkAbsent(in storage: any BackupStorage) throws {
        guard try storage.read(marker) != nil else { return }
        throw StorageError(message: "the location contains a media store; choose an empty one")
    }

    /// Splits a marker into the IDs of the store and the cluster, and the timeline.
    private static func parts(of text: [UInt8]) -> (ids: [Substring], timeline: UInt64) {
        let words = String(decoding: text, as: UTF8.self).split(separator: "-").dropLast()
        return (Array(words.dropLast()), words.last.flatMap { UInt64($0) } ?? .max)
    }

    /// Returns whether the marker exists. Throws if it is the marker of another store.
    ///
    /// Only a quorum loss recovery passes a store's ID on to a later timeline. That timeline
    /// replaces the marker, so that nodes that were left behind no longer change the store.
    package func hasMarker() throws -> Bool {
        guard let found = try storage.read(Self.marker) else { return false }
        let (old, own) = (Self.parts(of: found), Self.parts(of: markerText))
        if old.ids == own.ids, old.timeline < own.timeline {
            try Self.markerLock.withLock { _ in try storage.write(markerText, as: Self.marker) }
        } else if found != markerText {
            throw StorageError(
                message: "the location is the media store of another cluster, or of this cluster "
                    + "before a restore; choose an empty one"
            )
        }
        return true
    }

    /// Throws unless the store is reachable. An unmounted disk reports every object as missing.
    package func checkMarker() throws {
        guard try !hasMarker() else { return }
        throw StorageError(
            message: "the file \(Self.marker) is missing; check that the bucket exists or the "
                + "directory is mounted"
        )
    }

    package func removeMarker() throws { try storage.remove(Self.marker) }

    // MARK: Objects

    private var suffix: String { "-" + String(id, radix: 16) }

    /// Returns the name of a blob's object.
    package func name(of blob: Digest) -> String {
        "\(blob.description.prefix(2))/\(blob)\(suffix)"
    }

    /// Returns the sizes of the objects whose digests begin with the byte `shard`.
    package func objects(in shard: UInt8) throws -> [Digest: Int] {
        var found: [Digest: Int] = [:]
        for (name, bytes) in try storage.files(in: hexadecimal([shard]))
        where name.hasSuffix(suffix) {
            guard let digest = hexadecimalBytes(name.dropLast(suffix.count)),
                digest.count == Digest.count, digest[0] == shard
            else { continue }
            found[Digest(digest)] = bytes
        }
        return found
    }

    /// Removes the partial files of interrupted uploads.
    package func removeLeftovers(in shard: UInt8) throws {
        try storage.removeLeftovers(in: [hexadecimal([shard])])
    }

    /// Stores an object and reads it back. Throws a `BlobError` and stores nothing if `file` is
    /// corrupt.
    package func put(_ blob: Digest, from file: BlobFile) throws {
        if !storage.isRemote { try storage.prepare([Files.parent(of: name(of: blob))]) }
        try BackupTarget(storage).put(blob, from: file, as: name(of: blob))
        guard try isIntact(blob, bytes: file.count) else {
            throw StorageError(
                message: "\(name(of: blob)) differs from the data written; check the storage server"
            )
        }
    }

    /// Reads an object, and returns whether it exists and matches its digest.
    package func isIntact(_ blob: Digest, bytes: Int) throws -> Bool {
        try BackupTarget(storage).isIntact(blob, bytes: bytes, as: name(of: blob))
    }

    /// Returns whether an object must be replaced. Throws during an outage.
    ///
    /// A storage server that detects corruption itself returns an error instead of the data.
    package func isDamaged(_ blob: Digest, bytes: Int) throws -> Bool {
        var urgent = self
        if var remote = storage as? RemoteStorage {
            remote.isUrgent = true
            urgent.storage = remote
        }
        for _ in 0..<2 {
            do { if try urgent.isIntact(blob, bytes: bytes) { return false } } catch is StorageError
            {}
            try checkMarker()
        }
        return true
    }

    package func remove(_ blob: Digest) throws { try storage.remove(name(of: blob)) }

    /// Copies an object into `directory`. Returns nil if the object is missing or corrupt.
    ///
    /// - Parameter progress: Receives the unverified beginning of the file whenever it has grown.
    package func download(
        _ blob: Digest,
        bytes: Int,
        to directory: BlobDirectory,
        progress: @escaping @Sendable (BlobFile) -> Void
    ) throws -> BlobFile? {
        let path = directory.draftPath()
        defer { try? removeFile(path) }
        // A `FileDraft` has this suffix until it is complete.
        let growing = storage.isRemote ? path : path + ".part"
        let reported = Shared(0)
        let report: @Sendable () -> Void = {
            guard let file = try? BlobFile(growing), file.count > reported.withLock({ $0 }) else {
                return
            }
            reported.withLock { $0 = file.count }
            progress(file)
        }
        do {
            if let remote = storage as? RemoteStorage {
                try remote.download(name(of: blob), to: path, bytesMax: bytes, poll: report)
                report()
            } else {
                let draft = try FileDraft(path, isDurable: false)
                try storage.copy(name(of: blob), bytesMax: bytes, to: draft, progress: report)
            }
            if let file = try directory.adopt(path, as: blob) { return file }
        } catch is MissingFile, ArchiveError.corrupt {}
        try checkMarker()
        return nil
    }
}
