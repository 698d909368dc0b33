package import Glibc

/// A failed system call, with its name, path and error number.
package struct SystemFailure: Error, CustomStringConvertible {
    let call: String
    let path: String
    package let code: Int32
    /// The explanation to show instead of the system's text for `code`.
    private let reason: String?

    package init(_ call: String, _ path: String, code: Int32 = errno, reason: String? = nil) {
        self.reason = reason
        self.call = call
        self.path = path
        self.code = code
    }

    /// Whether the file system did not respond, so that the state of the file is unknown.
    package var isTimeout: Bool { code == ETIMEDOUT }

    package var description: String {
        "\(call) \(path): \(reason ?? String(cString: strerror(code)))"
    }
}

/// An open file that closes itself.
package struct OpenFile: ~Copyable, Sendable {
    package let descriptor: Int32
    package let path: String

    package init(_ path: String, _ flags: Int32, mode: mode_t = 0o600) throws(SystemFailure) {
        let opened = retrying { open(path, flags | O_CLOEXEC, mode) }
        guard opened >= 0 else { throw SystemFailure("open", path) }
        descriptor = opened
        self.path = path
    }

    /// Opens an entry of a directory. Throws if the entry is a symbolic link.
    init(_ name: String, in directory: OpenDirectory, _ flags: Int32) throws(SystemFailure) {
        let path = directory.path(of: name)
        let flags = flags | O_NOFOLLOW | O_NONBLOCK | O_NOCTTY | O_CLOEXEC
        let opened = retrying { openat(directory.descriptor, name, flags, 0o600) }
        guard opened >= 0 else { throw SystemFailure("open", path) }
        descriptor = opened
        self.path = path
    }

    /// Duplicates a descriptor. `path` is used only in errors.
    init(duplicating original: Int32, _ path: String) throws(SystemFailure) {
        let copy = fcntl(original, F_DUPFD_CLOEXEC, 0)
        guard copy >= 0 else { throw SystemFailure("dup", path) }
        descriptor = copy
        self.path = path
    }

    deinit { _ = close(descriptor) }

    package borrowing func status() throws(SystemFailure) -> stat {
        var status = stat()
        guard fstat(descriptor, &status) == 0 else { throw SystemFailure("fstat", path) }
        return status
    }

    /// Reads at most `limit` bytes from the start of the file.
    package borrowing func readAll(limit: Int) throws(SystemFailure) -> [UInt8] {
        try read(limit, at: 0)
    }

    /// Reads `limit` bytes at `offset`, or fewer at the end of the file.
    package borrowing func read(_ limit: Int, at offset: Int) throws(SystemFailure) -> [UInt8] {
        var bytes = [UInt8](repeating: 0, count: limit)
        var filled = 0
        while filled < limit {
            let count = bytes.withUnsafeMutableBytes { buffer in
                retrying {
                    pread(
                        descriptor,
                        buffer.baseAddress! + filled,
                        limit - filled,
                        off_t(offset + filled)
                    )
                }
            }
            guard count >= 0 else { throw SystemFailure("read", path) }
            if count == 0 { break }
            filled += count
        }
        bytes.removeLast(limit - filled)
        return bytes
    }

    package borrowing func write(_ bytes: [UInt8], at offset: Int) throws(SystemFailure) {
        var written = 0
        while written < bytes.count {
            let count = bytes.withUnsafeBytes { buffer in
                retrying {
                    pwrite(
                        descriptor,
                        buffer.baseAddress! + written,
                        bytes.count - written,
                        off_t(offset + written)
                    )
                }
            }
            guard count > 0 else { throw SystemFailure("write", path) }
            written += count
        }
    }

    package borrowing func sync() throws(SystemFailure) {
        guard fsync(descriptor) == 0 else { throw SystemFailure("fsync", path) }
    }

    package borrowing func syncData() throws(SystemFailure) {
        guard fdatasync(descriptor) == 0 else { throw SystemFailure("fdatasync", path) }
    }
}

/// Wrappers around file system calls that throw `SystemFailure`.
package enum Files {
    package static func exists(_ path: String) -> Bool { access(path, F_OK) == 0 }

    /// Nil when there is no such file.
    package static func read(_ path: String, limit: Int) throws(SystemFailure) -> [UInt8]? {
        do throws(SystemFailure) {
            let file = try OpenFile(path, O_RDONLY)
            return try file.readAll(limit: limit)
        } catch {
            if error.code == ENOENT { return nil }
            throw error
        }
    }

    /// Creates a file with mode 0600 and syncs its contents. The name is durable only after
    /// `syncDirectory`.
    package static func create(
        _ path: String,
        _ bytes: [UInt8],
        replacing: Bool
    ) throws(SystemFailure) {
        let exclusive = replacing ? O_TRUNC | O_NOFOLLOW : O_EXCL
        let file = try OpenFile(path, O_WRONLY | O_CREAT | exclusive)
        guard fchmod(file.descriptor, 0o600) == 0 else { throw SystemFailure("chmod", path) }
        try file.write(bytes, at: 0)
        try file.sync()
    }

    package static func rename(_ old: String, to new: String) throws(SystemFailure) {
        guard Glibc.rename(old, new) == 0 else { throw SystemFailure("rename", old) }
    }

    package static func remove(_ path: String) throws(SystemFailure) {
        guard unlink(path) == 0 || errno == ENOENT else { throw SystemFailure("unlink", path) }
    }

    package static func link(_ old: String, to new: String) throws(SystemFailure) {
        guard Glibc.link(old, new) == 0 else { throw SystemFailure("link", old) }
    }

    package static func syncDirectory(_ path: String) throws(SystemFailure) {
        try OpenFile(path, O_RDONLY | O_DIRECTORY).sync()
    }

    /// Creates the directory if it does not exist. Its parent must exist.
    package static func makeDirectory(_ path: String) throws(SystemFailure) {
        guard mkdir(path, 0o700) == 0 || errno == EEXIST else {
            throw SystemFailure("mkdir", path)
        }
    }

    /// Returns the directory that contains `path`.
    package static func parent(of path: String) -> String {
        guard let slash = path.utf8.lastIndex(of: UInt8(ascii: "/")) else { return "." }
        return slash == path.startIndex ? "/" : String(decoding: path.utf8[..<slash], as: UTF8.self)
    }

    /// Returns the last component of `path`.
    package static func name(of path: String) -> String { components(of: path).last ?? "" }

    /// Splits a path at the same bytes as the kernel does.
    package static func components(of path: String) -> [String] {
        path.utf8.split(separator: UInt8(ascii: "/")).map { String(decoding: $0, as: UTF8.self) }
    }

    /// Nil when there is no such file.
    package static func inode(of path: String) -> ino_t? {
        var status = stat()
        return stat(path, &status) == 0 ? status.st_ino : nil
    }

    package static func device(of path: String) -> dev_t? {
        var status = stat()
        return stat(path, &status) == 0 ? status.st_dev : nil
    }
}

/// Repeats a system call while it fails with `EINTR`.
private func retrying<Result: SignedInteger>(_ call: () -> Result) -> Result {
    while true {
        let result = call()
        if result >= 0 || errno != EINTR { return result }
    }
}
