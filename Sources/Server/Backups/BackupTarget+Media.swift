package import Blobs
package import Encryption
import KeyFiles
import Primitives

/// Uploaded files in a target, as they are on the nodes: encrypted, under the names of their contents. What opens them is
/// in the records, under keys that are in `keys`.
extension BackupTarget {
    private static let pieceBytes = 1 << 20

    private static func name(of blob: Digest) -> String { "\(Kind.media)/\(blob)" }

    /// Creates the target's `media` directory if it is missing.
    package func prepareMedia() throws { try storage.prepare([Kind.media.rawValue]) }

    /// The files that are there, with their sizes.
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

    /// Throws a `BlobError` where the copy in the folder is not what was written: nothing of it is kept here.
    package func put(_ blob: Digest, from folder: BlobFolder) throws {
        let file = try folder.file(blob)
        try storage.put(Self.name(of: blob)) { path in
            var draft = try FileDraft(path)
            guard try file.digest({ try draft.append($0) }) == blob else {
                throw BlobError(
                    .damaged,
                    "the uploaded file \(blob) is corrupt (checksum mismatch)"
                )
            }
            try draft.publish()
        }
    }

    /// Reads a file, and says whether it is what was written.
    package func isWhole(_ blob: Digest) throws -> Bool {
        try storage.get(Self.name(of: blob)) { try BlobFile($0).digest() == blob }
    }

    package func remove(_ blob: Digest) throws {
        do { try storage.remove(Self.name(of: blob)) } catch let error as RcloneError
            where error.message.contains("not found")
        { return }
    }

    /// Throws where it is not what was written.
    package func copy(_ blob: Digest, to folder: BlobFolder) throws {
        try storage.get(Self.name(of: blob)) { path in
            var stream = try FileStream(path)
            var copy = try folder.copy(blob)
            while stream.position < stream.count {
                try copy.append(try stream.read(Self.pieceBytes))
            }
            try copy.finish()
        }
    }
}
