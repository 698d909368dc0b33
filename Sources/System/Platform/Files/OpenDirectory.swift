import Glibc

/// An open directory that a less trusted party may write to. Its operations never follow a symbolic
/// link, and stay in this directory even if its path is replaced.
package final class OpenDirectory: Sendable {
    /// `O_PATH`, which Swift does not import. It needs no permission to list the directory.
    private static let flags: Int32 = 0o10_000_000 | O_DIRECTORY

    private let file: OpenFile
    var descriptor: Int32 { file.descriptor }

    private init(_ file: consuming OpenFile) { self.file = file }

    /// Opens the directory that contains `path`, following the links that lead to it.
    static func containing(_ path: String) throws(SystemFailure) -> OpenDirectory {
        OpenDirectory(try OpenFile(Files.parent(of: path), flags))
    }

    /// Opens a directory. Throws if any component of `path` is a symbolic link.
    ///
    /// - Parameter creating: Whether to create the last component if it does not exist.
    package static func withoutLinks(
        _ path: String,
        creating: Bool = false
    ) throws(SystemFailure) -> OpenDirectory {
        var directory = OpenDirectory(try OpenFile(path.hasPrefix("/") ? "/" : ".", flags))
        let names = Files.components(of: path)
        for (index, name) in names.enumerated() {
            let status = try directory.status(of: name)
            if let status, status.st_mode & S_IFMT == S_IFLNK {
                let reason = "a symbolic link is not allowed here; replace it with a directory"
                throw SystemFailure("open", directory.path(of: name), code: ELOOP, reason: reason)
            }
            if status == nil, creating, index == names.count - 1 {
                let path = directory.path(of: name)
                guard mkdirat(directory.descriptor, name, 0o700) == 0 || errno == EEXIST else {
                    throw SystemFailure("mkdir", path)
                }
                try directory.sync()
            }
            directory = OpenDirectory(try OpenFile(name, in: directory, flags))
        }
        return directory
    }

    func path(of name: String) -> String { (file.path == "/" ? "" : file.path) + "/" + name }

    /// Returns the metadata of an entry, or nil if it does not exist.
    func status(of name: String) throws(SystemFailure) -> stat? {
        var status = stat()
        if fstatat(descriptor, name, &status, AT_SYMLINK_NOFOLLOW) == 0 { return status }
        let code = errno
        guard code == ENOENT else { throw SystemFailure("stat", path(of: name), code: code) }
        return nil
    }

    /// Opens a regular file. Any other entry causes `ENOENT`, like a missing one.
    func regularFile(_ name: String, _ flags: Int32 = O_RDONLY) throws(SystemFailure) -> OpenFile {
        let refusal = SystemFailure(
            "open",
            path(of: name),
            code: ENOENT,
            reason: "not a regular file"
        )
        // Opening a device can have side effects, so the type is also checked beforehand.
        if let status = try status(of: name), status.st_mode & S_IFMT != S_IFREG { throw refusal }
        let file = try OpenFile(name, in: self, flags)
        guard try file.status().st_mode & S_IFMT == S_IFREG else { throw refusal }
        return file
    }

    /// Returns the names and sizes of the regular files, in no particular order.
    /// Returns nil if the directory has more than `limit` entries.
    package func regularFiles(limit: Int) throws(SystemFailure) -> [(name: String, bytes: Int)]? {
        let opened = openat(descriptor, ".", O_RDONLY | O_DIRECTORY | O_CLOEXEC)
        guard opened >= 0, let listing = fdopendir(opened) else {
            throw SystemFailure("opendir", file.path)
        }
        let entries = names(closing: listing, limit: limit + 1)
        guard entries.count <= limit else { return nil }
        return entries.compactMap { name -> (name: String, bytes: Int)? in
            let found: stat?
            // A file whose metadata cannot be read is listed, so that reading it reports the error.
            do { found = try status(of: name) } catch { return (name, 0) }
            guard let found, found.st_mode & S_IFMT == S_IFREG else { return nil }
            return (name, Int(found.st_size))
        }
    }

    /// Removes an entry other than a directory, if it exists.
    package func remove(_ name: String) throws(SystemFailure) {
        let path = path(of: name)
        guard unlinkat(descriptor, name, 0) == 0 || errno == ENOENT else {
            throw SystemFailure("unlink", path)
        }
    }

    func rename(_ old: String, to new: String) throws(SystemFailure) {
        let path = path(of: old)
        guard renameat(descriptor, old, descriptor, new) == 0 else {
            throw SystemFailure("rename", path)
        }
    }

    func sync() throws(SystemFailure) { try OpenFile(".", in: self, O_RDONLY | O_DIRECTORY).sync() }
}
