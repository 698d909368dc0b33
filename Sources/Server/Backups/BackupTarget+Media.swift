package import Blobs
package import Encryption
import KeyFiles
import Primitives

/// Operations on the uploaded files in a target.
///
/// The files are stored as on the nodes: encrypted and named by their content hash. Their keys are
/// in the log entries, encrypted with the keys in `keys`.
extension BackupTarget {
    private static let chunkBytes = 1 << 20

    private static func name(of blob: Digest) -> String { "\(Kind.media)/\(blob)" }

    /// Creates the target's `media` directory if it is missing.
    package func prepareMedia() throws { try storage.prepare([Kind.media.rawValue]) }

    /// Returns the uploaded files in the target, with their sizes in bytes.
    package func media() throws -> [Digest: Int] {
        var found: [Digest: Int] = [:]
        for (name, bytes) in try storage.files(in: Kind.media.rawValue) {
            guard let digest = hexadecimalBytes(name), digest.count == Digest.count else {
                continue
            }
            found[Digest(digest)] = bytes
        }
        return found
    }

    /// Copies a file to the target. Throws a `BlobError` and stores nothing if the local copy is
    /// corrupt.
    package func put(_ blob: Digest, from directory: BlobDirectory) throws {
        let file = try directory.file(blob)
        try storage.put(Self.name(of: blob)) { path in
            var draft = try FileDraft(path)
            guard try file.digest({ try draft.append($0) }) == blob else {
                throw BlobError(
                    .corrupt,
                    "the uploaded file \(blob) is corrupt (checksum mismatch)"
                )
            }
            try draft.publish()
        }
    }

    /// Reads a file from the target and returns whether it matches its digest.
    package func isIntact(_ blob: Digest) throws -> Bool {
        try storage.get(Self.name(of: blob)) { try BlobFile($0).digest() == blob }
    }

    package func remove(_ blob: Digest) throws {
        do { try storage.remove(Self.name(of: blob)) } catch let error as RcloneError
            where error.message.contains("not found")
        { return }
    }

    /// Copies a file from the target. Throws if the file is corrupt.
    package func copy(_ blob: Digest, to directory: BlobDirectory) throws {
        try storage.get(Self.name(of: blob)) { path in
            var stream = try FileStream(path)
            var copy = try directory.copy(blob)
            while stream.position < stream.count {
                try copy.append(try stream.read(Self.chunkBytes))
            }
            try copy.finish()
        }
    }
}
