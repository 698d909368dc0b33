package import Encryption
import Glibc
import Platform
import Primitives
import Synchronization

/// A content-addressed directory of encrypted files (blobs), stored next to a node's databases.
///
/// All nodes of a cluster and its backups have identical files. Their keys are stored elsewhere.
package struct BlobDirectory: Sendable {
    package let path: String
    private static let drafts = Atomic<UInt64>(0)

    /// Creates the directory if necessary, and removes the unfinished files of an earlier process.
    package init(_ path: String) throws(BlobError) {
        self.path = path
        try Self.makeDirectory(path)
        try Self.makeDirectory(path + "/incoming")
        for name in Self.names(in: path + "/incoming") { unlink("\(path)/incoming/\(name)") }
    }

    /// Refers to an existing directory without cleaning it, for a caller that reads alongside its
    /// owner or writes only complete files.
    package init(of owner: String) { path = owner }

    /// Returns the size on disk of a blob with `size` bytes of plaintext.
    package static func fileSize(of size: Int) -> Int { BlobFormat.fileSize(of: size) }

    private func location(of name: Digest) -> (folder: String, file: String) {
        let digits = name.description
        return ("\(path)/\(digits.prefix(2))", String(digits.dropFirst(2)))
    }

    private func path(of name: Digest) -> String {
        let location = location(of: name)
        return "\(location.folder)/\(location.file)"
    }

    // MARK: Writing

    /// Starts a new blob encrypted with `key`, which must not encrypt anything else.
    package func begin(under key: SecretKey) throws(BlobError) -> BlobWriter {
        BlobWriter(try draft(), key)
    }

    /// Starts a copy of a blob that exists elsewhere.
    package func copy(_ name: Digest) throws(BlobError) -> BlobCopy { BlobCopy(name, try draft()) }

    /// Returns an unused path for an incomplete file.
    package func draftPath() -> String {
        "\(path)/incoming/\(getpid())-\(Self.drafts.add(1, ordering: .relaxed).newValue)"
    }

    /// Durably turns the file at a `draftPath` into a blob. Returns nil if it has another digest.
    package func adopt(_ draft: String, as name: Digest) throws -> BlobFile? {
        let file = try BlobFile(draft)
        guard try file.digest() == name else { return nil }
        guard fchmod(file.handle.descriptor, 0o600) == 0, fsync(file.handle.descriptor) == 0 else {
            throw BlobError.system("fsync", draft)
        }
        try publish(draft, as: name)
        return file
    }

    private func draft() throws(BlobError) -> BlobDraft {
        let path = draftPath()
        let opened = Glibc.open(path, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0o600)
        guard opened >= 0 else { throw .system("open", path) }
        return BlobDraft(BlobHandle(opened, path), in: self)
    }

    /// Durably renames a synced temporary file to its final name.
    func publish(_ draft: String, as name: Digest) throws(BlobError) {
        let location = location(of: name)
        try Self.makeDirectory(location.folder)
        guard rename(draft, "\(location.folder)/\(location.file)") == 0 else {
            throw .system("rename", draft)
        }
        try Self.sync(location.folder)
    }

    // MARK: Reading

    package func has(_ name: Digest) -> Bool { access(path(of: name), F_OK) == 0 }

    /// Opens a blob in its encrypted form, for copying.
    package func file(_ name: Digest) throws(BlobError) -> BlobFile {
        try BlobFile(path(of: name))
    }

    package func open(_ name: Digest, with key: SecretKey) throws(BlobError) -> BlobReader {
        try BlobReader(file(name), key)
    }

    // MARK: Keeping house

    /// Removes all files.
    package func clear() {
        for first in UInt8.min...UInt8.max {
            for name in names(beginningWith: first) { remove(name) }
        }
    }

    /// Removes a blob, if it exists.
    package func remove(_ name: Digest) { unlink(path(of: name)) }

    /// Lists the blobs whose names begin with the byte `first`, so that a caller can process the
    /// directory in parts.
    ///
    /// - Parameter milliseconds: The minimum age. Newer files are omitted.
    package func names(beginningWith first: UInt8, olderThan milliseconds: UInt64 = 0) -> [Digest] {
        let prefix = hexadecimal([first])
        // A file's modification time may be slightly ahead of this clock.
        let end = milliseconds == 0 ? Int.max : time(nil) - Int(clamping: milliseconds / 1_000)
        return Self.names(in: "\(path)/\(prefix)").compactMap { name in
            guard let bytes = hexadecimalBytes(prefix + name), bytes.count == Digest.count else {
                return nil
            }
            var status = stat()
            guard stat("\(path)/\(prefix)/\(name)", &status) == 0, status.st_mtim.tv_sec <= end
            else { return nil }
            return Digest(bytes)
        }
    }

    private static func names(in folder: String) -> [String] {
        guard !isLink(folder) else { return [] }
        return ((try? fileNames(in: folder)) ?? []).filter { !$0.hasPrefix(".") }
    }

    private static func makeDirectory(_ path: String) throws(BlobError) {
        if mkdir(path, 0o700) == 0 {
            let parent = path.lastIndex(of: "/").map { String(path[..<$0]) } ?? "."
            return try sync(parent.isEmpty ? "/" : parent)
        }
        guard errno == EEXIST, !isLink(path) else { throw .system("mkdir", path) }
    }

    private static func isLink(_ path: String) -> Bool {
        var status = stat()
        return lstat(path, &status) == 0 && status.st_mode & S_IFMT == S_IFLNK
    }

    private static func sync(_ folder: String) throws(BlobError) {
        let opened = Glibc.open(folder, O_RDONLY | O_DIRECTORY | O_CLOEXEC)
        guard opened >= 0 else { throw .system("open", folder) }
        let handle = BlobHandle(opened, folder)
        guard fsync(handle.descriptor) == 0 else { throw .system("fsync", folder) }
    }
}

/// An open file descriptor that is closed on deinitialisation.
final class BlobHandle: Sendable {
    let descriptor: Int32
    let path: String

    init(_ descriptor: Int32, _ path: String) {
        self.descriptor = descriptor
        self.path = path
    }

    deinit { close(descriptor) }
}

extension BlobError {
    static func system(_ call: String, _ path: String, code: Int32 = errno) -> BlobError {
        let cause: Cause =
            switch code {
            case ENOENT: .missing
            case ENOSPC, EDQUOT: .noSpace
            default: .system
            }
        return BlobError(cause, "\(call) \(path): \(String(cString: strerror(code)))")
    }
}
