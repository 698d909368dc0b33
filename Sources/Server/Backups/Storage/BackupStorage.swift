import Glibc
import KeyFiles

/// A file store that holds a backup target. Names have at most one directory component, and files
/// are written atomically.
package protocol BackupStorage: Sendable {
    /// Creates the directories, if the store requires them.
    func prepare(_ directories: [String]) throws
    func write(_ bytes: [UInt8], as name: String) throws
    /// Returns the contents of a small file, or nil if it does not exist.
    func read(_ name: String) throws -> [UInt8]?
    func remove(_ name: String) throws
    /// Removes partial files left by a process that was killed while writing.
    func removeLeftovers(in directories: [String]) throws
    /// Lists the files of a directory in name order, with their sizes. Returns an empty array if
    /// the directory does not exist.
    func files(in directory: String) throws -> [(name: String, bytes: Int)]
    /// Announces that a large file will be read next, so that it can be downloaded in the
    /// background.
    func prefetch(_ name: String)
    /// Stores a large file that `body` writes to a local path. The upload may still be in flight
    /// when this method returns. The next read or write waits for the upload and throws if it
    /// failed.
    func put<Result>(_ name: String, _ body: (_ path: String) throws -> Result) throws -> Result
    /// Calls `body` with a local path from which it can read a large file.
    func get<Result>(_ name: String, _ body: (_ path: String) throws -> Result) throws -> Result
    /// Returns the same store for use on another thread.
    func forAnotherThread() throws -> any BackupStorage
}

/// Backup storage in a local or mounted directory.
package struct DirectoryStorage: BackupStorage {
    package let path: String

    package init(_ path: String) { self.path = path }

    package func prepare(_ directories: [String]) throws {
        try writing {
            try ensureDirectory(path)
            for directory in directories { try ensureDirectory("\(path)/\(directory)") }
        }
    }

    package func write(_ bytes: [UInt8], as name: String) throws {
        try writing { try replaceFile(bytes, at: "\(path)/\(name)") }
    }

    package func read(_ name: String) throws -> [UInt8]? { try readSmallFile("\(path)/\(name)") }
    package func remove(_ name: String) throws { try removeFile("\(path)/\(name)") }

    package func prefetch(_ name: String) {}
    package func forAnotherThread() -> any BackupStorage { self }

    package func removeLeftovers(in directories: [String]) throws {
        for directory in directories {
            for name in try fileNames(in: "\(path)/\(directory)")
            where name.hasSuffix(".part") && Self.size(of: "\(path)/\(directory)/\(name)") != nil {
                try removeFile("\(path)/\(directory)/\(name)")
            }
        }
    }

    package func files(in directory: String) throws -> [(name: String, bytes: Int)] {
        try fileNames(in: "\(path)/\(directory)").filter { !$0.hasSuffix(".part") }
            .compactMap { name in Self.size(of: "\(path)/\(directory)/\(name)").map { (name, $0) } }
    }

    /// Returns the size of a regular file, or nil for any other entry, such as a directory that a
    /// file server has added.
    private static func size(of path: String) -> Int? {
        var status = stat()
        // A file whose metadata cannot be read is listed, so that reading it reports the error.
        guard stat(path, &status) == 0 else { return errno == ENOENT ? nil : 0 }
        return status.st_mode & S_IFMT == S_IFREG ? Int(status.st_size) : nil
    }

    package func put<Result>(
        _ name: String,
        _ body: (_ path: String) throws -> Result
    ) throws -> Result { try writing { try body("\(path)/\(name)") } }

    /// Runs `body`, and adds the remedy to the error if the directory is read-only.
    private func writing<Result>(_ body: () throws -> Result) throws -> Result {
        do { return try body() } catch let failure as SystemFailure where failure.code == EROFS {
            throw ReadOnlyDirectory(path: path, failure: failure)
        }
    }

    package func get<Result>(
        _ name: String,
        _ body: (_ path: String) throws -> Result
    ) throws -> Result { try body("\(path)/\(name)") }
}

/// The error for a backup directory that is read-only, which is the default in a hardened service.
private struct ReadOnlyDirectory: Error, CustomStringConvertible {
    let path: String
    let failure: SystemFailure

    var description: String {
        "\(failure). Under systemd, create the directory for the user \"warbler\", run "
            + "`systemctl edit warbler`, add `ReadWritePaths=\(path)` in a `[Service]` section and "
            + "restart the service. In a container, mount a writable volume at this path."
    }
}
