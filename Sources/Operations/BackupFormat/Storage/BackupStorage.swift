package import Platform
import Primitives

/// A file store that holds a backup target. Names have at most one directory component. The names,
/// sizes and types of the stored files are untrusted.
///
/// Every operation blocks until it is complete, and throws `StorageError` if the store stops
/// responding. Several threads may use a store at once, but only one may write each name.
package protocol BackupStorage: Sendable {
    /// Whether the store is accessed through rclone.
    var isRemote: Bool { get }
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
    /// Whether the same operation may succeed later.
    var isTransient = false
    /// Whether the file changed during its transfer.
    var fileChanged = false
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

    /// Copies a large file into a draft and publishes it. Throws the same errors as `open`.
    func copy(
        _ name: String,
        bytesMax: Int,
        to draft: consuming FileDraft,
        progress: () -> Void = {}
    ) throws {
        var file = try open(name, bytesMax: bytesMax)
        while case let chunk = try file.read(min(file.count - file.position, 1 << 20)),
            !chunk.isEmpty
        {
            try draft.append(chunk)
            progress()
        }
        try draft.publish()
    }

    /// Stores a small file.
    package func write(_ bytes: [UInt8], as name: String) throws {
        try put(name) { (draft: consuming FileDraft) in
            try draft.append(bytes)
            try draft.publish()
        }
    }

    package func read(_ name: String) throws -> [UInt8]? {
        do {
            var file = try open(name, bytesMax: Self.smallBytesMax)
            return try file.read(file.count)
        } catch is MissingFile {
            return nil
        } catch ArchiveError.corrupt {
            // Every caller treats an empty file as corrupt.
            return []
        } catch let error as SystemFailure where error.isTimeout {
            throw StorageError(message: "\(error)")
        }
    }
}

func sizeError(_ bytesMax: Int) -> ArchiveError {
    .corrupt("the file is larger than \(bytesMax) bytes")
}
