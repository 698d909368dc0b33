import BackupFormat
import Blobs
import Encryption
import NodeStorage
import Primitives

/// A writer that restores uploaded files into a data directory or a media store. The running node
/// deletes the unreferenced ones.
struct RestoredMedia: ~Copyable {
    /// The size of a snapshot's files from which they are moved to the media store.
    private static let batchBytes = 16 << 20

    private struct Destination: FileDestination {
        let directory: BlobDirectory
        let bucket: MediaBucket?
        let isLocal: Bool

        func has(_ blob: Digest, bytes: Int) throws -> Bool {
            guard let bucket else { return (try? directory.file(blob).digest()) == blob }
            return try NewMediaStore.using { try bucket.isIntact(blob, bytes: bytes) }
        }

        func store(_ blob: Digest) throws {
            guard !isLocal else { return }
            try NewMediaStore.using { try bucket?.put(blob, from: directory.file(blob)) }
            directory.remove(blob)
        }
    }

    private let destination: Destination
    private let disk: DiskReserve
    private var current: BlobCopy?
    /// The complete files that have not been moved yet.
    private var batch: (blobs: Set<Digest>, bytes: Int) = ([], 0)
    /// The number of corrupt files.
    private var corruptCount = 0

    /// Creates the writer.
    ///
    /// - Parameter keepsFiles: If false, the files are only verified.
    init(_ directory: String, _ disk: DiskReserve, bucket: MediaBucket?, keepsFiles: Bool) throws {
        self.disk = disk
        destination = Destination(
            directory: try BlobDirectory(directory + "/media"),
            bucket: bucket,
            isLocal: keepsFiles && bucket == nil
        )
        // An earlier attempt without a media store may have filled the disk.
        if bucket != nil { destination.directory.clear() }
    }

    /// The free space that the files may use.
    var availableBytes: Int { Int(clamping: disk.bytesForCopies) }

    /// Throws if the files are to stay on the disk and do not fit.
    func checkSpace(for files: [Digest: Int]) throws {
        guard destination.isLocal else { return }
        let needed = files.reduce(0) { [destination] in
            destination.directory.has($1.key) ? $0 : $0 &+ $1.value
        }
        guard case let lacking = needed - availableBytes, lacking > 0 else { return }
        throw StartFailure(
            .diskLow,
            """
            Nothing was restored, because the uploaded files do not fit into \
            \(destination.directory.path). They need at least \(lacking >> 20 + 1) MiB more. Use a \
            larger disk, or add `--media-store NAME:PATH` to put the files into an empty bucket.
            """
        )
    }

    /// Appends the next chunk of a file that is embedded among the log entries.
    mutating func take(_ bytes: [UInt8], of name: Digest, isLast: Bool) throws {
        try checkSpace(for: [name: bytes.count])
        if current == nil { current = try destination.directory.copy(name) }
        try current?.append(bytes)
        batch.bytes += bytes.count
        guard isLast else { return }
        do throws(BlobError) {
            try current?.finish()
            if !destination.isLocal { batch.blobs.insert(name) }
        } catch {
            guard error.cause == .corrupt else { throw error }
            corruptCount += 1
        }
        current = nil
        if batch.bytes >= Self.batchBytes { try storeBatch() }
    }

    private mutating func storeBatch() throws {
        try ParallelTransfers.map(Array(batch.blobs), destination.store)
        batch = ([], 0)
    }

    /// Copies the files that are stored separately from the log, and returns the number of missing
    /// and corrupt ones.
    mutating func copy<Source: RestoreSource & ~Copyable>(
        from source: borrowing Source
    ) throws -> FileDamage {
        try storeBatch()
        // A file in transit is on the disk twice, and half of the space stays free.
        let fitting = Int(clamping: disk.freeBytes) / 4 / (source.fileSizes.values.max() ?? 1)
        let width = min(max(fitting, 1), ParallelTransfers.countMax)
        var damage = try source.copyMedia(to: destination, width: width)
        damage.corrupt += corruptCount
        return damage
    }
}
