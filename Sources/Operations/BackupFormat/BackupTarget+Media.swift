package import Blobs
package import Encryption
import Glibc
import Platform
package import Primitives

/// Operations on the uploaded files in a target.
///
/// The files are stored as on the nodes: encrypted and named by their content hash. Their keys are
/// in the log entries, encrypted with the keys in `keys`.
extension BackupTarget {
    private static let chunkBytes = 1 << 20

    /// The directory that records since when each purged file has been unused.
    private static let purged = "purged"

    /// Returns the name of an uploaded file in the target.
    package static func name(of blob: Digest) -> String { "\(Kind.media)/\(blob)" }

    /// Creates the target's directories for uploaded files if they are missing.
    package func prepareMedia() throws { try storage.prepare([Kind.media.rawValue, Self.purged]) }

    /// Returns the files that the server has purged and the target still keeps, with the time of
    /// each purge.
    package func purgeMarkers() throws -> [Digest: WallTime] {
        var found: [Digest: WallTime] = [:]
        for (name, _) in try storage.files(in: Self.purged) {
            let parts = name.split(separator: "-", omittingEmptySubsequences: false)
            guard parts.count == 2, let digest = hexadecimalBytes(parts[0]),
                digest.count == Digest.count, let time = UInt64(parts[1]), time <= Int64.max
            else { continue }
            found[Digest(digest)] = WallTime(milliseconds: time)
        }
        return found
    }

    package func writePurgeMarker(of blob: Digest, at time: WallTime) throws {
        // Some remotes cannot store empty files.
        try storage.write([UInt8(ascii: "\n")], as: Self.marker(of: blob, at: time))
    }

    package func removePurgeMarker(of blob: Digest, at time: WallTime) throws {
        try storage.remove(Self.marker(of: blob, at: time))
    }

    private static func marker(of blob: Digest, at time: WallTime) -> String {
        "\(purged)/\(blob)-\(time.milliseconds)"
    }

    /// Throws if the target has no manifest, as with a directory that is not mounted.
    package func requireBackup() throws {
        guard try manifestNames().isEmpty, try storage.read(Self.manifestCopy) == nil else {
            return
        }
        throw ArchiveError.unreachable("the target contains no backup")
    }

    /// Returns whether `find` finds something in the target, and confirms a negative result.
    ///
    /// A gateway or an unmounted disk reports all files as missing during an outage, and that outage
    /// may have just ended.
    ///
    /// - Throws: `ArchiveError.unreachable` if the whole backup appears to be missing.
    package func confirmingAbsence(_ find: () throws -> Bool) throws -> Bool {
        if try find() { return true }
        try requireBackup()
        return try find()
    }

    /// Returns the uploaded files in the target, with their sizes in bytes. A file of which only the
    /// parity remains has the size 0.
    package func media() throws -> [Digest: Int] { try mediaWithParity().sizes }

    /// Returns the result of `media()`, and the files that have parity.
    package func mediaWithParity() throws -> (sizes: [Digest: Int], protected: Set<Digest>) {
        var (sizes, protected) = ([Digest: Int](), Set<Digest>())
        for (name, bytes) in try storage.files(in: Kind.media.rawValue) {
            let isParity = name.hasSuffix(Parity.suffix)
            guard let digits = hexadecimalBytes(name.dropLast(isParity ? Parity.suffix.count : 0)),
                digits.count == Digest.count
            else { continue }
            let blob = Digest(digits)
            sizes[blob] = isParity ? sizes[blob] ?? 0 : bytes
            if isParity { protected.insert(blob) }
        }
        return (sizes, protected)
    }

    /// Copies a file to the target. Throws a `BlobError` and stores nothing if the local copy is
    /// corrupt.
    package func put(_ blob: Digest, from directory: BlobDirectory) throws {
        try put(blob, from: directory.file(blob))
    }

    /// Copies an open file to the target, and adds its parity.
    package func put(_ blob: Digest, from file: BlobFile) throws {
        try put(blob, from: file, as: Self.name(of: blob))
        try storage.write(Self.parity(of: file), as: Self.name(of: blob) + Parity.suffix)
    }

    /// Stores the parity of an intact file unless the target has it. Returns its name if it was
    /// corrupt.
    package func ensureParity(of blob: Digest, from file: BlobFile, id: [UInt8]) throws -> [String]
    {
        try ensureParity(Self.parity(of: file), of: Self.name(of: blob), id: id)
    }

    private static func parity(of file: BlobFile) throws -> [UInt8] {
        var offset = 0
        return try Parity.encode(count: file.count, copyBytesMax: Parity.mediaCopyBytesMax) {
            count in
            defer { offset += count }
            return try file.read(count, at: offset)
        }
    }

    /// Copies an open file without parity.
    func put(_ blob: Digest, from file: BlobFile, as name: String) throws {
        try storage.put(name) { (draft: consuming FileDraft) in
            guard try file.digest({ try draft.append($0) }) == blob else {
                throw BlobError(
                    .corrupt,
                    "the uploaded file \(blob) is corrupt (checksum mismatch)"
                )
            }
            try draft.publish()
        }
    }

    /// Reads a file from the target and returns whether it exists and matches its digest.
    ///
    /// - Parameter bytes: The size that the file must have in the target.
    package func isIntact(_ blob: Digest, bytes: Int, as name: String? = nil) throws -> Bool {
        var digest = DigestBuilder()
        do {
            guard try read(name ?? Self.name(of: blob), bytes: bytes, { digest.update($0) }) else {
                return false
            }
        } catch is SystemFailure { return false }
        return digest.finish() == blob
    }

    /// Passes a file to `body` in chunks. Returns false if it is missing or has the wrong size.
    private func read(_ name: String, bytes: Int, _ body: ([UInt8]) throws -> Void) throws -> Bool {
        do {
            var file = try storage.open(name, bytesMax: bytes)
            while case let left = bytes - file.position, left > 0 {
                let chunk = try file.read(min(left, Self.chunkBytes))
                guard !chunk.isEmpty else { return false }
                try body(chunk)
            }
            return true
        } catch ArchiveError.corrupt {
            return false
        } catch let error as SystemFailure where error.code == EIO {
            return false
        } catch let error as SystemFailure where error.isTimeout {
            throw StorageError(message: "\(error)")
        } catch is MissingFile { return false }
    }

    package func remove(_ blob: Digest) throws {
        for suffix in [Parity.suffix, ""] { try storage.remove(Self.name(of: blob) + suffix) }
    }

    /// The source of a file's chunks. It returns false if the file is missing or has the wrong size.
    private typealias Chunks = (_ body: ([UInt8]) throws -> Void) throws -> Bool

    /// Passes a stored file to `store`. If that returns nil, it passes the file that the parity gives.
    private func fetch<Value>(
        _ blob: Digest,
        bytes: Int,
        _ store: (@escaping Chunks) throws -> Value?
    ) throws -> Value? {
        let name = Self.name(of: blob)
        if let value = try store({ try read(name, bytes: bytes, $0) }) { return value }
        return try rebuild(name, bytesMax: bytes) { rebuilt in
            try store { body in
                try body(rebuilt)
                return true
            }
        }
    }

    /// Copies a file to a temporary file in `directory`, which is deleted when it is released.
    /// Returns nil if the file is beyond repair in the target.
    package func download(
        _ blob: Digest,
        bytes: Int,
        in directory: BlobDirectory
    ) throws -> BlobFile? {
        try fetch(blob, bytes: bytes) { chunks in
            let path = directory.draftPath()
            defer { try? removeFile(path) }
            var draft = try FileDraft(path, isDurable: false)
            guard try chunks({ try draft.append($0) }) else { return nil }
            try draft.publish()
            let file = try BlobFile(path)
            return try file.digest() == blob ? file : nil
        }
    }

    /// Copies a file from the target. Returns false and stores nothing if the file is beyond repair
    /// there.
    package func copy(_ blob: Digest, bytes: Int, to directory: BlobDirectory) throws -> Bool {
        let isCopied = try fetch(blob, bytes: bytes) { chunks -> Bool? in
            do {
                var copy = try directory.copy(blob)
                guard try chunks({ try copy.append($0) }) else { return nil }
                try copy.finish()
                return true
            } catch let error as BlobError where error.cause == .corrupt { return nil }
        }
        return isCopied ?? false
    }
}
