import Glibc
import Synchronization

/// An open file that stays open until the calls that a `FileTimeLimit` abandoned have returned.
private final class SharedFile: Sendable {
    let file: OpenFile
    /// The entry to delete when the file is closed, unless `isPublished` is set.
    private let draft: (directory: OpenDirectory, name: String)?
    let isPublished = Atomic(false)

    init(_ file: consuming OpenFile, draft: (directory: OpenDirectory, name: String)? = nil) {
        self.file = file
        self.draft = draft
    }

    deinit {
        if !isPublished.load(ordering: .relaxed), let draft {
            try? draft.directory.remove(draft.name)
        }
    }
}

/// A large file that is written sequentially under a temporary name and renamed once it is durable.
/// An unpublished draft is deleted.
package struct FileDraft: ~Copyable, Sendable {
    /// The lowest rate at which a sync must proceed under a time limit. Its progress is not visible.
    private static let syncBytesPerMillisecond = 64

    private let shared: SharedFile
    /// The final name, or nil if another process owns the draft and renames it.
    private let destination: (directory: OpenDirectory, name: String)?
    package private(set) var count = 0
    private var timeLimit: FileTimeLimit?
    private var isDurable = true

    private static func draft(of name: String) -> String { name + ".part" }

    /// Creates the draft of the file at `path`, replacing any leftover from an earlier attempt.
    ///
    /// - Parameter isDurable: Whether the published file must survive a power failure.
    package init(_ path: String, isDurable: Bool = true) throws(SystemFailure) {
        let (directory, name) = (try OpenDirectory.containing(path), Files.name(of: path))
        shared = try Self.create(name, in: directory)
        destination = (directory, name)
        self.isDurable = isDurable
    }

    /// Creates the draft, replacing any leftover from an earlier attempt. Throws if another writer
    /// holds it.
    ///
    /// A leftover is never written to, because it may be a link or a file of another user.
    package init(
        _ name: String,
        in directory: OpenDirectory,
        timeLimit: FileTimeLimit? = nil
    ) throws(SystemFailure) {
        shared = try timeLimit.run { () throws(SystemFailure) in
            try FileDraft.create(name, in: directory)
        }
        destination = (directory, name)
        self.timeLimit = timeLimit
    }

    private static func create(
        _ name: String,
        in directory: OpenDirectory
    ) throws(SystemFailure) -> SharedFile {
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
        return SharedFile(opened, draft: (directory, draft))
    }

    /// Creates a draft for a file that must not exist yet. Throws if the draft exists, or if the
    /// path leads through a link of another user.
    package init(new path: String) throws(SystemFailure) {
        let directory = try OpenDirectory.withoutLinks(resolvingOwnLinks(Files.parent(of: path)))
        let name = Files.name(of: path)
        var status = stat()
        guard lstat(path, &status) != 0 else { throw SystemFailure("create", path, code: EEXIST) }
        let file = try OpenFile(Self.draft(of: name), in: directory, O_WRONLY | O_CREAT | O_EXCL)
        shared = SharedFile(file, draft: (directory, Self.draft(of: name)))
        destination = (directory, name)
    }

    /// Writes to a draft that another process has created and will publish.
    ///
    /// - Parameter name: The name of the file in errors.
    package init(writingTo descriptor: Int32, name: String) throws(SystemFailure) {
        shared = SharedFile(try OpenFile(duplicating: descriptor, name))
        destination = nil
    }

    /// The descriptor through which another process can write the draft. It is valid for the
    /// lifetime of this value.
    package var descriptor: Int32 { shared.file.descriptor }

    /// Returns the size of the draft in bytes, including what another process has written.
    package func size() throws(SystemFailure) -> Int { Int(try shared.file.status().st_size) }

    package mutating func append(_ bytes: [UInt8]) throws(SystemFailure) {
        let (shared, offset) = (shared, count)
        try timeLimit.run { () throws(SystemFailure) in try shared.file.write(bytes, at: offset) }
        count += bytes.count
    }

    package consuming func publish() throws(SystemFailure) {
        let (shared, isDurable) = (shared, isDurable)
        try timeLimit.run(extraMilliseconds: UInt64(count / Self.syncBytesPerMillisecond)) {
            () throws(SystemFailure) in
            if isDurable { try shared.file.sync() }
        }
        guard let (directory, name) = destination else { return }
        try timeLimit.run { () throws(SystemFailure) in
            try directory.rename(FileDraft.draft(of: name), to: name)
            shared.isPublished.store(true, ordering: .relaxed)
            if isDurable { try directory.sync() }
        }
    }
}

/// A large file that is read sequentially.
package struct FileStream: ~Copyable, Sendable {
    /// The amount by which a read under a time limit reads ahead, because each call costs a thread.
    private static let readAheadBytes = 64 << 10

    private let shared: SharedFile
    private var timeLimit: FileTimeLimit?
    private var readAhead: ArraySlice<UInt8> = []
    package private(set) var position = 0
    package let count: Int

    package init(_ path: String) throws(SystemFailure) {
        let opened = try OpenFile(path, O_RDONLY | O_NONBLOCK | O_NOCTTY)
        count = Int(try opened.status().st_size)
        shared = SharedFile(opened)
    }

    /// Opens a regular file. Any other entry causes `ENOENT`, like a missing one.
    package init(
        _ name: String,
        in directory: OpenDirectory,
        timeLimit: FileTimeLimit? = nil
    ) throws(SystemFailure) {
        let (opened, size) = try timeLimit.run { () throws(SystemFailure) -> (SharedFile, Int) in
            let opened = SharedFile(try directory.regularFile(name))
            return (opened, Int(try opened.file.status().st_size))
        }
        shared = opened
        count = size
        self.timeLimit = timeLimit
    }

    /// Reads an open file again from its start.
    package init(rereading other: borrowing FileStream) {
        shared = other.shared
        count = other.count
        timeLimit = other.timeLimit
    }

    /// Reads from a file in memory.
    package init(contents: [UInt8]) throws(SystemFailure) {
        let file = try makeMemoryFile(contents)
        defer { close(file) }
        try self.init("/proc/self/fd/\(file)")
    }

    /// Reads the next `limit` bytes, or fewer at the end of the file.
    package mutating func read(_ limit: Int) throws(SystemFailure) -> [UInt8] {
        if readAhead.count < limit {
            let (shared, offset) = (shared, position)
            let size = limit + (timeLimit == nil ? 0 : min(count, Self.readAheadBytes))
            readAhead = try timeLimit.run { () throws(SystemFailure) in
                try shared.file.read(size, at: offset)[...]
            }
        }
        let bytes = Array(readAhead.prefix(limit))
        readAhead = readAhead.count > limit ? readAhead.dropFirst(limit) : []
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

/// Creates a file that exists only in memory, for passing a secret to another program. Returns a
/// descriptor that the caller closes.
package func makeMemoryFile(_ bytes: [UInt8]) throws(SystemFailure) -> Int32 {
    // Swift imports neither this function nor `MFD_CLOEXEC`.
    typealias Create = @convention(c) (UnsafePointer<CChar>, UInt32) -> Int32
    let closeOnExec: UInt32 = 1
    let file = unsafeBitCast(dlsym(nil, "memfd_create"), to: Create.self)("secret", closeOnExec)
    guard file >= 0, write(file, bytes, bytes.count) == bytes.count else {
        let failure = SystemFailure("create", "a file in memory")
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
