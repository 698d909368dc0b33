package import Encryption
import Glibc
import Primitives
import Synchronization

/// Encrypted files under the names of their contents, beside the databases of a node. All nodes of a cluster, and its
/// backups, have the same files. What opens them is elsewhere.
package struct BlobFolder: Sendable {
    package let path: String
    private static let drafts = Atomic<UInt64>(0)

    /// Makes the folder where it is not there, and clears away what an earlier process did not finish.
    package init(_ path: String) throws(BlobError) {
        self.path = path
        try Self.makeFolder(path)
        try Self.makeFolder(path + "/incoming")
        for name in Self.names(in: path + "/incoming") { unlink("\(path)/incoming/\(name)") }
    }

    /// One that is there, for who reads it beside its owner, or writes files that are whole.
    package init(of owner: String) { path = owner }

    /// How many bytes a file takes that so many went into.
    package static func fileSize(of size: Int) -> Int { BlobFormat.fileSize(of: size) }

    private func place(of name: Digest) -> (folder: String, file: String) {
        let digits = name.description
        return ("\(path)/\(digits.prefix(2))", String(digits.dropFirst(2)))
    }

    private func path(of name: Digest) -> String {
        let place = place(of: name)
        return "\(place.folder)/\(place.file)"
    }

    // MARK: Writing

    /// Begins a file that `key` opens: it must seal nothing else.
    package func begin(under key: SecretKey) throws(BlobError) -> BlobWriter {
        BlobWriter(try draft(), key)
    }

    /// Begins a copy of one that somebody else has.
    package func copy(_ name: Digest) throws(BlobError) -> BlobCopy { BlobCopy(name, try draft()) }

    private func draft() throws(BlobError) -> BlobDraft {
        let number = Self.drafts.add(1, ordering: .relaxed).newValue
        let path = "\(path)/incoming/\(getpid())-\(number)"
        let opened = Glibc.open(path, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0o600)
        guard opened >= 0 else { throw .system("open", path) }
        return BlobDraft(BlobHandle(opened, path), in: self)
    }

    /// Gives a file that is on disk its name, for good.
    func publish(_ draft: String, as name: Digest) throws(BlobError) {
        let place = place(of: name)
        try Self.makeFolder(place.folder)
        guard rename(draft, "\(place.folder)/\(place.file)") == 0 else {
            throw .system("rename", draft)
        }
        try Self.sync(place.folder)
    }

    // MARK: Reading

    package func has(_ name: Digest) -> Bool { access(path(of: name), F_OK) == 0 }

    /// As it lies on the disk, for who has a copy made.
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

    /// Nothing happens where it is not there.
    package func remove(_ name: Digest) { unlink(path(of: name)) }

    /// The files whose names begin with a byte: a part of them at a time.
    ///
    /// - Parameter milliseconds: younger ones are left out.
    package func names(beginningWith first: UInt8, olderThan milliseconds: UInt64 = 0) -> [Digest] {
        let prefix = hexadecimal([first])
        // A file's time may be a tick ahead of this clock.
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
        guard let listing = opendir(folder) else { return [] }
        defer { closedir(listing) }
        var names: [String] = []
        while let entry = readdir(listing) {
            let name = withUnsafePointer(to: &entry.pointee.d_name) {
                $0.withMemoryRebound(to: CChar.self, capacity: 256) { String(cString: $0) }
            }
            if !name.hasPrefix(".") { names.append(name) }
        }
        return names
    }

    private static func makeFolder(_ path: String) throws(BlobError) {
        if mkdir(path, 0o700) == 0 {
            let parent = path.lastIndex(of: "/").map { String(path[..<$0]) } ?? "."
            return try sync(parent.isEmpty ? "/" : parent)
        }
        guard errno == EEXIST else { throw .system("mkdir", path) }
    }

    private static func sync(_ folder: String) throws(BlobError) {
        let opened = Glibc.open(folder, O_RDONLY | O_DIRECTORY | O_CLOEXEC)
        guard opened >= 0 else { throw .system("open", folder) }
        let handle = BlobHandle(opened, folder)
        guard fsync(handle.descriptor) == 0 else { throw .system("fsync", folder) }
    }
}

/// An open file that closes itself.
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
    static func system(_ call: String, _ path: String) -> BlobError {
        let code = errno
        let cause: Cause =
            switch code {
            case ENOENT: .missing
            case ENOSPC, EDQUOT: .noSpace
            default: .system
            }
        return BlobError(cause, "\(call) \(path): \(String(cString: strerror(code)))")
    }
}
