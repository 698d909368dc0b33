package import Blobs
package import Encryption

/// An open uploaded file, which may still be arriving from the media store.
package enum MediaFile: Sendable {
    case local(BlobReader)
    case arriving(BlobDownload, SecretKey, size: Int)

    /// The plaintext size in bytes.
    package var size: Int {
        switch self {
        case .local(let reader): reader.size
        case .arriving(_, _, let size): size
        }
    }

    /// Returns the authenticated plaintext in `range` as soon as it has arrived.
    package func read(_ range: Range<Int>) async throws(BlobError) -> [UInt8] {
        if case .arriving(let download, let key, let size) = self {
            let needed = BlobReader.fileBytes(toRead: range.upperBound, of: size)
            let partial = try await download.file(bytes: needed)
            // If the object is corrupt, the download can still end with another node's copy.
            if let bytes = try? BlobReader(partial, key, size: size).read(range) { return bytes }
        }
        return try await complete().read(range)
    }

    /// Waits for the whole file.
    package func complete() async throws(BlobError) -> BlobReader {
        switch self {
        case .local(let reader): return reader
        case .arriving(let download, let key, let size):
            return try BlobReader(await download.file(), key, size: size)
        }
    }
}
