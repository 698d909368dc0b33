import Encryption
import Platform

/// The downloads of a remote target's objects, which run in parallel ahead of their reader.
///
/// The objects wait on disk in their encrypted form. The reader verifies each one when it opens it,
/// so a cached object is trusted no more than the target.
final class ObjectDownloads: Sendable {
    /// A directory that keeps the objects for later passes and for a later process.
    struct Cache {
        let directory: String
        /// A text that distinguishes the target from others that use the same directory.
        let scope: String

        func path(of object: BackupObject) -> String {
            "\(directory)/\(Digest(of: Array("\(object.signedName) \(scope)".utf8)))"
        }
    }

    /// `@unchecked Sendable`: one thread sets the result before it signals, and one reads it after.
    private final class Download: @unchecked Sendable {
        let isDone = Semaphore()
        var file: FileStream?
        var error: (any Error)?
    }

    private let storage: any BackupStorage
    private let cache: Cache?
    private let started = Shared<[BackupObject: Download]>([:])

    init(_ storage: any BackupStorage, cache: Cache?) {
        self.storage = storage
        self.cache = cache
    }

    /// Starts to download as many of the upcoming objects as there are transfer slots.
    func start(_ upcoming: ArraySlice<BackupObject>) {
        var slots = ParallelTransfers.countMax
        for object in upcoming {
            slots -= object.kind.transferSlots
            guard slots >= 0 else { return }
            started.withLock { if $0[object] == nil { $0[object] = download(object) } }
        }
    }

    private func download(_ object: BackupObject) -> Download {
        let download = Download()
        let thread = DedicatedThread { [self] in
            do { download.file = try fetch(object) } catch { download.error = error }
            download.isDone.signal()
        }
        thread.start()
        thread.detach()
        return download
    }

    /// Waits for an object and opens it. Throws the same errors as `BackupStorage.open`.
    func open(_ object: BackupObject, bytesMax: Int) throws -> FileStream {
        let result = started.withLock { $0.removeValue(forKey: object) } ?? download(object)
        result.isDone.wait()
        guard let file = result.file.take() else { throw result.error ?? MissingFile() }
        guard file.count <= bytesMax else { throw sizeError(bytesMax) }
        return file
    }

    /// Deletes the cached copy of an object, and returns whether the object can have had one.
    func discard(_ object: BackupObject) -> Bool {
        guard let cache else { return false }
        try? removeFile(cache.path(of: object))
        return true
    }

    private func fetch(_ object: BackupObject) throws -> FileStream {
        guard let path = cache?.path(of: object) else {
            return try storage.open(object.name, bytesMax: object.bytesMax)
        }
        do {
            if fileSize(path) == 0 {
                try storage.copy(object.name, bytesMax: object.bytesMax, to: FileDraft(path))
            }
            return try FileStream(path)
        } catch is SystemFailure {
            // The reader would report a failure of the cache as damage in the target.
            return try storage.open(object.name, bytesMax: object.bytesMax)
        }
    }
}

extension BackupTarget.Kind {
    /// The share of `ParallelTransfers.countMax` that one download takes. Fewer large objects are
    /// in flight, which limits the temporary files and the work that an interruption discards.
    var transferSlots: Int { self == .base ? 4 : self == .merged ? 2 : 1 }
}

extension BackupTarget {
    /// Whether the target is accessed through rclone.
    package var isRemote: Bool { storage.isRemote }

    /// Returns this target with a cache of the objects that a `BackupReader` downloads.
    ///
    /// - Parameter scope: A text that differs for each target and for each earlier view of it.
    package func caching(in directory: String, scope: String) -> BackupTarget {
        var target = self
        target.downloads = ObjectDownloads(
            storage,
            cache: .init(directory: directory, scope: scope)
        )
        return target
    }

    /// This target with parallel downloads, if it is remote.
    var readingAhead: BackupTarget {
        var target = self
        if isRemote, downloads == nil { target.downloads = ObjectDownloads(storage, cache: nil) }
        return target
    }

    /// Returns the objects in order, and downloads ahead of the iteration.
    func downloading(_ objects: [BackupObject]) -> some Sequence<BackupObject> {
        objects.indices.lazy.map { [downloads] (index: Int) -> BackupObject in
            downloads?.start(objects[index...])
            return objects[index]
        }
    }

    /// Opens the copy of an object that has the given name.
    func open(_ object: BackupObject, named name: String, bytesMax: Int) throws -> FileStream {
        guard let downloads, name == object.name else {
            return try storage.open(name, bytesMax: bytesMax)
        }
        return try downloads.open(object, bytesMax: bytesMax)
    }
}
