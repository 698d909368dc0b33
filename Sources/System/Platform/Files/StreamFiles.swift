import Glibc

/// A large file that is written sequentially under a temporary name and renamed once it is durable.
/// An unpublished draft is deleted.
package struct FileDraft: ~Copyable, Sendable {
    private let file: OpenFile
    /// The final name, or nil if another process owns the draft and renames it.
    private let destination: (directory: OpenDirectory, name: String)?
    package private(set) var count = 0
    private var isPublished = false

    private static func draft(of name: String) -> String { name + ".part" }

    /// Creates the draft of the file at `path`, replacing any leftover from an earlier attempt.
    package init(_ path: String) throws(SystemFailure) {
        try self.init(Files.name(of: path), in: OpenDirectory.containing(path))
    }

    /// Creates the draft, replacing any leftover from an earlier attempt. Throws if another writer
    /// holds it.
    ///
    /// A leftover is never written to, because it may be a link or a file of another user.
    package init(_ name: String, in directory: OpenDirectory) throws(SystemFailure) {
        let (draft, path) = (Self.draft(of: name), directory.path(of: name))
        func lock(_ file: borrowing OpenFile, _ kind: Int32) throws(SystemFailure) {
            guard flock(file.descriptor, kind | LOCK_NB) == 0 else {
                throw SystemFailure("another process is writing", path)
            }
        }
        if try directory.status(of: draft) != nil {
            if let leftover = try? directory.regularFile(draft) { try lock(leftover, LOCK_SH) }
            try directory.remove(draft)
        }
        let opened = try OpenFile(draft, in: directory, O_WRONLY | O_CREAT | O_EXCL)
        try lock(opened, LOCK_EX)
        file = opened
        destination = (directory, name)
    }

    /// Creates a draft for a file that must not exist yet. Throws if the draft exists, or if the
    /// path leads through a link of another user.
    package init(new path: String) throws(SystemFailure) {
        let directory = try OpenDirectory.withoutLinks(resolvingOwnLinks(Files.parent(of: path)))
        let name = Files.name(of: path)
        var status = stat()
        guard lstat(path, &status) != 0 else { throw SystemFailure("create", path, code: EEXIST) }
        file = try OpenFile(Self.draft(of: name), in: directory, O_WRONLY | O_CREAT | O_EXCL)
        destination = (directory, name)
    }

    /// Writes to a draft that another process has created and will publish.
    ///
    /// - Parameter name: The name of the file in errors.
    package init(writingTo descriptor: Int32, name: String) throws(SystemFailure) {
        file = try OpenFile(duplicating: descriptor, name)
        destination = nil
    }

    /// The descriptor through which another process can write the draft. It is valid for the
    /// lifetime of this value.
    package var descriptor: Int32 { file.descriptor }

    /// Returns the size of the draft in bytes, including what another process has written.
    package func size() throws(SystemFailure) -> Int { Int(try file.status().st_size) }

    package mutating func append(_ bytes: [UInt8]) throws(SystemFailure) {
        try file.write(bytes, at: count)
        count += bytes.count
    }

    package consuming func publish() throws(SystemFailure) {
        try file.sync()
        guard let (directory, name) = destination else { return }
        try directory.rename(Self.draft(of: name), to: name)
        isPublished = true
        try directory.sync()
    }

    deinit {
        if !isPublished, let (directory, name) = destination {
            try? directory.remove(Self.draft(of: name))
        }
    }
}

/// A large file that is read sequentially.
package struct FileStream: ~Copyable, Sendable {
    private let file: OpenFile
    package private(set) var position = 0
    package let count: Int

    package init(_ path: String) throws(SystemFailure) {
        let opened = try OpenFile(path, O_RDONLY | O_NONBLOCK | O_NOCTTY)
        count = Int(try opened.status().st_size)
        file = opened
    }

    /// Opens a regular file. Any other entry causes `ENOENT`, like a missing one.
    package init(_ name: String, in directory: OpenDirectory) throws(SystemFailure) {
        let opened = try directory.regularFile(name)
        count = Int(try opened.status().st_size)
        file = opened
    }

    /// Reads the next `limit` bytes, or fewer at the end of the file.
    package mutating func read(_ limit: Int) throws(SystemFailure) -> [UInt8] {
        let bytes = try file.read(limit, at: position)
        position += bytes.count
        return bytes
    }
}

/// Durably creates a small file that only its owner can read.
package func createPrivateFile(_ bytes: [UInt8], to path: String) throws(SystemFailure) {
    try Files.create(path, bytes, replacing: false)
    try Files.syncDirectory(Files.parent(of: path))
}

/// Opens or creates a regular file for appending, and returns a descriptor that the caller closes.
///
/// - Throws: If the last component of `path` is a symbolic link or another type of file.
package func openForAppending(_ path: String) throws(SystemFailure) -> Int32 {
    let directory = try OpenDirectory.containing(path)
    let file = try directory.regularFile(Files.name(of: path), O_WRONLY | O_CREAT | O_APPEND)
    let descriptor = fcntl(file.descriptor, F_DUPFD_CLOEXEC, 0)
    guard descriptor >= 0 else { throw SystemFailure("dup", path) }
    return descriptor
}

/// Atomically and durably creates or replaces a file.
package func replaceFile(_ bytes: [UInt8], at path: String) throws(SystemFailure) {
    var draft = try FileDraft(path)
    try draft.append(bytes)
    try draft.publish()
}

/// Writes a secret to a file without a name, which a killed process cannot leave behind.
/// Returns a descriptor that the caller closes.
package func makeUnnamedFile(_ bytes: [UInt8], in directory: String) throws(SystemFailure) -> Int32
{
    var template = Array("\(directory)/unnamed-XXXXXX".utf8CString)
    let file = mkstemp(&template)
    guard file >= 0, unlink(template) == 0, write(file, bytes, bytes.count) == bytes.count else {
        let failure = SystemFailure("write a temporary file in", directory)
        if file >= 0 { close(file) }
        throw failure
    }
    return file
}

/// Durably creates the directory if it does not exist. Its parent must exist.
package func ensureDirectory(_ path: String) throws(SystemFailure) {
    try Files.makeDirectory(path)
    try Files.syncDirectory(Files.parent(of: path))
}

package func removeFile(_ path: String) throws(SystemFailure) { try Files.remove(path) }

/// Removes a file, or a directory with its contents. Does nothing if the path does not exist.
///
/// A symbolic link below `path` is never followed, even if another user replaces a directory with
/// one during the removal.
package func removeTree(_ path: String) throws(SystemFailure) {
    func remove(_ name: String, in parent: Int32, path: String) throws(SystemFailure) {
        if unlinkat(parent, name, 0) == 0 || errno == ENOENT { return }
        let directory = openat(parent, name, O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC)
        guard directory >= 0 else { throw SystemFailure("open", path) }
        defer { close(directory) }
        // The names only suggest what to remove. Each is resolved relative to the open directory.
        for child in try fileNames(in: path) {
            try remove(child, in: directory, path: "\(path)/\(child)")
        }
        guard unlinkat(parent, name, AT_REMOVEDIR) == 0 else { throw SystemFailure("rmdir", path) }
    }
    try remove(path, in: AT_FDCWD, path: path)
}

/// Returns the sorted names in a directory, or none if the directory does not exist.
package func fileNames(in path: String) throws(SystemFailure) -> [String] {
    guard let listing = opendir(path) else {
        if errno == ENOENT { return [] }
        throw SystemFailure("opendir", path)
    }
    return names(closing: listing).sorted()
}

/// Reads up to `limit` names from a directory stream, and closes it.
func names(closing listing: OpaquePointer, limit: Int = .max) -> [String] {
    defer { closedir(listing) }
    var names: [String] = []
    while names.count < limit, let entry = readdir(listing) {
        let name = withUnsafePointer(to: &entry.pointee.d_name) {
            $0.withMemoryRebound(to: CChar.self, capacity: 256) { String(cString: $0) }
        }
        if name != ".", name != ".." { names.append(name) }
    }
    return names
}

/// Returns the size in bytes, or 0 if the file no longer exists.
package func fileSize(_ path: String) -> Int {
    var status = stat()
    return stat(path, &status) == 0 ? Int(status.st_size) : 0
}

/// Returns the lines of a small file in `/proc` or `/sys`, or none if it cannot be read.
package func kernelFileLines(_ path: String) -> [Substring] {
    do {
        var file = try FileStream(path)
        return String(decoding: try file.read(1 << 16), as: UTF8.self).split(separator: "\n")
    } catch { return [] }
}

/// Nil when there is no such file.
package func readSmallFile(_ path: String, limit: Int = 1 << 20) throws(SystemFailure) -> [UInt8]? {
    try Files.read(path, limit: limit)
}
