import Backups
import Blobs
import Encryption

/// Uploaded files on their way back into a data folder. Those that no row names go by themselves later.
struct RestoredMedia: ~Copyable {
    private let path: String
    private var folder: BlobFolder?
    private var current: BlobCopy?
    /// Files that were not what was written.
    private(set) var damaged = 0

    init(_ directory: String) { path = directory + "/media" }

    private mutating func made() throws -> BlobFolder {
        let folder = try folder ?? BlobFolder(path)
        self.folder = folder
        return folder
    }

    /// Takes the next piece of a file that stands among the records.
    mutating func take(_ bytes: [UInt8], of name: Digest, isLast: Bool) throws {
        if current == nil { current = try made().copy(name) }
        try current?.append(bytes)
        guard isLast else { return }
        do throws(BlobError) { try current?.finish() } catch {
            guard error.cause == .damaged else { throw error }
            damaged += 1
        }
        current = nil
    }

    /// Copies those that lie apart from the records. Returns how many are damaged.
    mutating func copy<Source: RestoreSource & ~Copyable>(
        from source: borrowing Source,
        _ told: (_ percent: Int) -> Void
    ) throws -> Int {
        try source.copyMedia(to: made(), told)
    }
}
