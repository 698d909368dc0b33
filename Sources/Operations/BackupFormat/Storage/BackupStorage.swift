import Glibc
package import Platform
import Primitives

/// A file store that holds a backup target. Names have at most one directory component. The names,
/// sizes and types of the stored files are untrusted.
///
/// Every operation blocks until it is complete, and throws `StorageError` if the store stops
/// responding. Several threads may use a store at once, but only one may write each name.
package protocol BackupStorage: Sendable {
    /// Creates the directories, if the store requires them.
    func prepare(_ directories: [String]) throws
    /// Returns the contents of a small file, or nil if it does not exist.
    func read(_ name: String) throws -> [UInt8]?
    /// Removes a file, which need not exist.
    func remove(_ name: String) throws
    /// Removes partial files left by a process that was killed while writing.
    func removeLeftovers(in directories: [String]) throws
    /// Lists the regular files of a directory as the store reports them. Use `files(in:)` instead.
    func uncheckedFiles(in directory: String) throws -> [(name: String, bytes: Int)]
    /// Stores a large file that `body` writes and publishes.
    func put<Result>(
        _ name: String,
        _ body: (consuming FileDraft) throws -> Result
    ) throws -> Result
    /// Opens a large file.
    ///
    /// - Throws: `MissingFile`, or `ArchiveError.corrupt` if the file is larger than `bytesMax`.
    func open(_ name: String, bytesMax: Int) throws -> FileStream
}

/// A failure to use a store. It says nothing about the state of the stored files.
package struct StorageError: Error, CustomStringConvertible {
    package let message: String
    package var description: String { message }
}

/// The response of a store that does not have the requested file.
package struct MissingFile: Error, CustomStringConvertible {
    package var description: String { "the file is missing" }
}

extension BackupStorage {
    /// The maximum size of a file that `read` returns completely.
    static var smallBytesMax: Int { 1 << 20 }
    private static var listedBytesMax: Int { 1 << 40 }
    private static var nameBytesMax: Int { 128 }

    /// Lists the files of a directory in name order, with sizes from 0 to 1 TiB. It omits names
    /// that no file of a backup has. Returns an empty array if the directory does not exist.
    package func files(in directory: String) throws -> [(name: String, bytes: Int)] {
        let files = try uncheckedFiles(in: directory).filter { name, _ in
            name.utf8.count <= Self.nameBytesMax
                && name.utf8.allSatisfy { hexDigit($0) != nil || $0 == UInt8(ascii: "-") }
        }
        return files.sorted { $0.name < $1.name }.map { ($0, min(max($1, 0), Self.listedBytesMax)) }
    }

    /// Stores a small file.
    package func write(_ bytes: [UInt8], as name: String) throws {
        try put(name) { (draft: consuming FileDraft) in
            try draft.append(bytes)
            try draft.publish()
        }
    }

    func sizeError(_ bytesMax: Int) -> ArchiveError {
        .corrupt("the file is larger than \(bytesMax) bytes")
    }
}

/// Backup storage in a local or mounted directory.
///
/// A file server controls the links in a mounted directory, but they resolve on this machine. No
/// symbolic link is therefore followed, neither in the directory nor in its path.
package struct DirectoryStorage: BackupStorage {
    package let path: String

    package init(_ path: String) { self.path = path }

    /// Opens the directory that contains a file, and returns the file's name in it.
    private func locate(_ name: String) throws -> (directory: OpenDirectory, name: String) {
        var parts = name.split(separator: "/").map(String.init)
        let last = parts.removeLast()
        return (try .withoutLinks(([path] + parts).joined(separator: "/")), last)
    }

    private func ifPresent<Result>(_ body: () throws -> Result) throws -> Result? {
        do { return try body() } catch let failure as SystemFailure where failure.code == ENOENT {
            return nil
        }
    }

    package func prepare(_ directories: [String]) throws {
        for directory in [""] + directories {
            _ = try writing {
                try OpenDirectory.withoutLinks("\(path)/\(directory)", creating: true)
            }
        }
    }

    package func read(_ name: String) throws -> [UInt8]? {
        do {
            var file = try open(name, bytesMax: .max)
            return try file.read(min(file.count, Self.smallBytesMax))
        } catch is MissingFile { return nil }
    }

    package func remove(_ name: String) throws {
        guard let place = try ifPresent({ try locate(name) }) else { return }
        try place.directory.remove(place.name)
    }

    package func removeLeftovers(in directories: [String]) throws {
        for directory in directories {
            for (name, _) in try uncheckedFiles(in: directory) where name.hasSuffix(".part") {
                try OpenDirectory.withoutLinks("\(path)/\(directory)").remove(name)
            }
        }
    }

    package func uncheckedFiles(in directory: String) throws -> [(name: String, bytes: Int)] {
        guard let opened = try ifPresent({ try OpenDirectory.withoutLinks("\(path)/\(directory)") })
        else { return [] }
        guard let files = try opened.regularFiles(limit: ListingLimits.entriesMax) else {
            throw ArchiveError.unreachable("\(directory): \(ListingLimits.exceeded)")
        }
        return files
    }

    package func put<Result>(
        _ name: String,
        _ body: (consuming FileDraft) throws -> Result
    ) throws -> Result {
        let place = try locate(name)
        return try writing { try body(FileDraft(place.name, in: place.directory)) }
    }

    /// Runs `body`, and adds the remedy to the error if the directory is read-only.
    private func writing<Result>(_ body: () throws -> Result) throws -> Result {
        do { return try body() } catch let failure as SystemFailure where failure.code == EROFS {
            throw ReadOnlyDirectory(path: path, failure: failure)
        }
    }

    package func open(_ name: String, bytesMax: Int) throws -> FileStream {
        do {
            let place = try locate(name)
            let file = try FileStream(place.name, in: place.directory)
            guard file.count <= bytesMax else { throw sizeError(bytesMax) }
            return file
        } catch let failure as SystemFailure where failure.code == ENOENT { throw MissingFile() }
    }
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
