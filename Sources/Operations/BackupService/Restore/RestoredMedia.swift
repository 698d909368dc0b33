import BackupFormat
import Blobs
import Encryption

/// A writer that restores uploaded files into a data directory. Unreferenced files are deleted
/// later by the sweep.
struct RestoredMedia: ~Copyable {
    private let path: String
    private var blobs: BlobDirectory?
    private var current: BlobCopy?
    /// The number of corrupt files.
    private var corruptCount = 0

    init(_ directory: String) { path = directory + "/media" }

    private mutating func openDirectory() throws -> BlobDirectory {
        let blobs = try blobs ?? BlobDirectory(path)
        self.blobs = blobs
        return blobs
    }

    /// Appends the next chunk of a file that is embedded among the log entries.
    mutating func take(_ bytes: [UInt8], of name: Digest, isLast: Bool) throws {
        if current == nil { current = try openDirectory().copy(name) }
        try current?.append(bytes)
        guard isLast else { return }
        do throws(BlobError) { try current?.finish() } catch {
            guard error.cause == .corrupt else { throw error }
            corruptCount += 1
        }
        current = nil
    }

    /// Copies the files that are stored separately from the log, and returns the number of missing
    /// and corrupt ones.
    mutating func copy<Source: RestoreSource & ~Copyable>(
        from source: borrowing Source
    ) throws -> FileDamage {
        var damage = try source.copyMedia(to: openDirectory())
        damage.corrupt += corruptCount
        return damage
    }
}
