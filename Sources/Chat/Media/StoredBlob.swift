import Blobs
package import Encryption
package import MatrixModel
package import Primitives

/// A blob, and the log entry that added it.
package struct StoredBlob: Hashable, Sendable {
    /// A size that no upload reaches. It keeps a forged size from causing an overflow.
    static let sizeMax = 1 << 40

    package let blob: Digest
    /// The size of the plaintext.
    package let size: Int
    package let partition: PartitionID
    package let index: LogIndex

    package init(_ blob: Digest, size: UInt64, in partition: PartitionID, at index: LogIndex) {
        self.blob = blob
        self.size = min(Int(clamping: size), Self.sizeMax)
        self.partition = partition
        self.index = index
    }

    /// The size of the encrypted file.
    package var bytes: Int { BlobDirectory.fileSize(of: size) }
}

/// The operations of the media store that readers need. None of them blocks.
package protocol OffloadedBlobs: Sendable {
    /// Returns whether the store has a file, so that a local copy is only a cache entry.
    func isOffloaded(_ file: StoredBlob) -> Bool
    /// Records that a local copy was read or has arrived.
    func recordUse(of file: StoredBlob)
    /// Starts or joins a download, which replaces any local copy. Returns nil if there is no store.
    func download(_ file: StoredBlob, for user: UserID?) -> BlobDownload?
}
