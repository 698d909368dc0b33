import CRocksDB
import Glibc
package import KeyValue
import Platform

/// A salvage copy of a database that omits its corrupt parts. The original must not be open for
/// writing, and it is not modified.
///
/// Table files are immutable, so the copy shares them through hard links. The write-ahead log files
/// are rewritten from their intact records, and RocksDB replays them in the order of their numbers.
/// Each row therefore has the value of its last readable write.
package struct DatabaseCopy: Sendable {
    /// A file with corruption, and its position if known.
    package struct CorruptFile: Hashable, Sendable, CustomStringConvertible {
        package let file: String
        /// The offset in the file, or nil if it is unknown.
        package let byte: Int?

        package var description: String {
            byte.map { "\(file) is corrupt at byte \($0)" } ?? "\(file) is corrupt"
        }
    }

    package let path: String
    /// The corrupt files. A write-ahead log file whose end was never completely written does not
    /// count.
    package private(set) var corruptFiles: [CorruptFile] = []
    /// The write-ahead log files that end in bytes that are not a valid write. Most power failures
    /// leave such bytes after the last write. If an acknowledged entry is missing, it was there.
    package private(set) var unreadableEnds: [CorruptFile] = []
    /// The number of rows that the write-ahead log files put or delete.
    package private(set) var operations = 0
    private let original: RocksOptions

    /// Creates the copy.
    ///
    /// - Parameter options: The options of the original.
    /// - Parameter path: The destination, on the same file system. Anything already there is
    ///   removed.
    /// - Parameter tables: The table files to omit. Rows that other files also contain are kept.
    package init(
        of options: RocksOptions,
        to path: String,
        without tables: [LiveFile] = []
    ) throws(StoreError) {
        self.path = path
        original = options
        try Self.remove(path)
        guard mkdir(path, 0o700) == 0 else { throw Self.systemError(path) }
        let files = try RocksKeyValueStore.storedFiles(in: options.path)
        let left = Set(tables.map(\.name))
        corruptFiles = tables.map { CorruptFile(file: $0.name, byte: nil) }
        for file in files where !file.name.hasSuffix(".log") && !left.contains(file.name) {
            let to = path + "/" + file.name
            guard link(options.path + "/" + file.name, to) == 0 else { throw Self.systemError(to) }
        }
        if !tables.isEmpty { try leaveOut(tables) }
        let logs = files.filter { $0.name.hasSuffix(".log") && $0.bytes > 0 }
        // Copy the newest file first, because its first sequence number limits the older files.
        var next = UInt64.max
        for file in logs.sorted(by: { Self.number($0.name) > Self.number($1.name) }) {
            try copyWrites(of: file, before: &next)
        }
        try Self.sync(path)
    }

    /// Copies the intact writes of one write-ahead log file.
    ///
    /// - Parameter next: The first sequence number of the next file. Writes at or above it in this
    ///   file were never synced, and the start that created the next file discarded them.
    private mutating func copyWrites(
        of file: StoredFile,
        before next: inout UInt64
    ) throws(StoreError) {
        let content = RecordFile(
            reading: try RocksKeyValueStore.content(of: file.name, in: original)
        )
        if let offset = content.corruptAt {
            corruptFiles.append(try corruption(in: file.name, at: offset))
        } else if let offset = content.unreadableAt {
            unreadableEnds.append(try corruption(in: file.name, at: offset))
        }
        let limit = next
        let writes = content.records.filter { Self.sequence($0).map { $0 < limit } ?? false }
        guard let first = writes.first else { return }
        next = Self.sequence(first) ?? next
        for write in writes { operations += Int(Self.littleEndian(write[8..<12])) }
        try write(RecordFile.encode(writes), to: file.name)
    }

    /// Describes the corruption at an offset in the plaintext of a write-ahead log file.
    private func corruption(in name: String, at offset: Int) throws(StoreError) -> CorruptFile {
        let (keyring, file) = (original.keyring, original.path + "/" + name)
        var position: UInt64 = 0
        let result = withExtendedLifetime(keyring) {
            wdb_record_position(keyring?.pointer, file, UInt64(offset), &position)
        }
        try check(result)
        return CorruptFile(file: name, byte: Int(position))
    }

    /// Marks the table files as deleted in the MANIFEST (RocksDB `db/version_edit.h`).
    private func leaveOut(_ tables: [LiveFile]) throws(StoreError) {
        let (name, manifest) = try RocksKeyValueStore.manifest(of: original)
        let edits = tables.map { table in
            var edit: [UInt8] = []
            if table.family != 0 {
                Self.append(200, to: &edit)
                Self.append(UInt64(table.family), to: &edit)
            }
            Self.append(6, to: &edit)
            Self.append(UInt64(table.level), to: &edit)
            Self.append(Self.number(table.name), to: &edit)
            return edit
        }
        guard unlink(path + "/" + name) == 0 else { throw Self.systemError(path + "/" + name) }
        try write(RecordFile.encode(manifest + edits), to: name)
    }

    // MARK: Bytes

    private static func number(_ file: String) -> UInt64 {
        UInt64(file.prefix { $0.isNumber }) ?? 0
    }

    /// Returns the sequence number of the first row of a write batch, or nil if the bytes are too
    /// short to be one.
    private static func sequence(_ write: [UInt8]) -> UInt64? {
        write.count < 12 ? nil : littleEndian(write[..<8])
    }

    private static func littleEndian(_ bytes: ArraySlice<UInt8>) -> UInt64 {
        bytes.reversed().reduce(0) { $0 << 8 | UInt64($1) }
    }

    private static func append(_ number: UInt64, to edit: inout [UInt8]) {
        var rest = number
        while rest >= 0x80 {
            edit.append(UInt8(truncatingIfNeeded: rest) | 0x80)
            rest >>= 7
        }
        edit.append(UInt8(rest))
    }

    // MARK: Files

    private func write(_ bytes: [UInt8], to name: String) throws(StoreError) {
        let keyring = original.keyring
        let result = withExtendedLifetime(keyring) {
            wdb_write_file(keyring?.pointer, path + "/" + name, bytes, bytes.count)
        }
        try check(result)
    }

    /// Replaces the original with the closed copy, and moves the original to `kept`, which must be
    /// in the same directory.
    package func replaceOriginal(
        keepingItAt kept: String,
        betweenSteps: () -> Void
    ) throws(StoreError) {
        guard rename(path, kept) == 0 else { throw Self.systemError(kept) }
        betweenSteps()
        try check(wdb_exchange(original.path, kept))
        try Self.sync(original.path + "/..")
    }

    /// Renames a closed database within its parent directory. Returns false if there is no
    /// database.
    package static func setAside(_ path: String, at kept: String) throws(StoreError) -> Bool {
        guard rename(path, kept) == 0 else {
            if errno == ENOENT { return false }
            throw systemError(kept)
        }
        try sync(kept + "/..")
        return true
    }

    /// Removes the files of a closed database, if there is one. The directory is kept, because it
    /// may be a mount point.
    package static func empty(_ path: String) throws(StoreError) {
        try removeEntries(of: path, in: AT_FDCWD, path: path, includingDirectories: false)
    }

    /// Removes a closed database and its directory, if they exist. A symbolic link is removed
    /// without its target.
    package static func remove(_ path: String) throws(StoreError) {
        try remove(path, in: AT_FDCWD, path: path)
    }

    private static func remove(_ name: String, in parent: Int32, path: String) throws(StoreError) {
        if unlinkat(parent, name, 0) == 0 || errno == ENOENT { return }
        try removeEntries(of: name, in: parent, path: path, includingDirectories: true)
        guard unlinkat(parent, name, AT_REMOVEDIR) == 0 else { throw systemError(path) }
    }

    private static func removeEntries(
        of name: String,
        in parent: Int32,
        path: String,
        includingDirectories: Bool
    ) throws(StoreError) {
        let directory = openat(parent, name, O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC)
        if directory < 0, errno == ENOENT { return }
        guard directory >= 0 else { throw systemError(path) }
        defer { close(directory) }
        // Remove CURRENT last, because it indicates that a database exists.
        let entries = try names(in: path).sorted { $1 == "CURRENT" && $0 != "CURRENT" }
        for entry in entries where unlinkat(directory, entry, 0) != 0 {
            guard errno == EISDIR || errno == ENOENT else { throw systemError(path + "/" + entry) }
            if includingDirectories { try remove(entry, in: directory, path: path + "/" + entry) }
        }
    }

    /// Returns the names in a directory, or none if the directory does not exist.
    private static func names(in path: String) throws(StoreError) -> [String] {
        do { return try fileNames(in: path) } catch { throw systemError(path, code: error.code) }
    }

    private static func sync(_ directory: String) throws(StoreError) {
        let descriptor = open(directory, O_RDONLY | O_DIRECTORY | O_CLOEXEC)
        defer { if descriptor >= 0 { close(descriptor) } }
        guard descriptor >= 0, fsync(descriptor) == 0 else { throw systemError(directory) }
    }

    private static func systemError(_ path: String, code: Int32 = errno) -> StoreError {
        StoreError(
            code == ENOSPC || code == EDQUOT ? .noSpace : .ioError,
            "\(path): \(String(cString: strerror(code)))"
        )
    }
}

extension RocksKeyValueStore {
    /// Opens a database read-only, without changing any byte of it.
    ///
    /// Errors name the file that is really corrupt. RocksDB itself blames the MANIFEST for a table
    /// file that cannot be opened and, if CURRENT is corrupt, the file that CURRENT names.
    package static func openForInspection(
        at options: RocksOptions
    ) throws(StoreError) -> RocksKeyValueStore {
        try checkManifest(of: options)
        var options = options
        options.isReadOnly = true
        do throws(StoreError) { return try RocksKeyValueStore(options) } catch {
            try checkTables(of: options)
            throw error
        }
    }

    /// Throws if a table file cannot be opened. The rows are not checked.
    private static func checkTables(of options: RocksOptions) throws(StoreError) {
        let keyring = options.keyring
        for file in try storedFiles(in: options.path) where file.name.hasSuffix(".sst") {
            let table = options.path + "/" + file.name
            let result = withExtendedLifetime(keyring) { wdb_check_table(keyring?.pointer, table) }
            do throws(StoreError) { try check(result) } catch {
                throw StoreError(error.code, "\(table) is corrupt: \(error.message)")
            }
        }
    }

    /// Throws `.corruption` if the MANIFEST cannot be read to its end.
    ///
    /// RocksDB treats a final edit with a corrupt length as unfinished, and then deletes the table
    /// files that this edit listed.
    private static func checkManifest(of options: RocksOptions) throws(StoreError) {
        _ = try manifest(of: options)
    }

    static func manifest(
        of options: RocksOptions
    ) throws(StoreError) -> (name: String, records: [[UInt8]]) {
        let current = String(decoding: try content(of: "CURRENT", in: options), as: UTF8.self)
        let name = String(current.prefix { $0 != "\n" })
        guard name.hasPrefix("MANIFEST-"), access(options.path + "/" + name, F_OK) == 0 else {
            throw StoreError(
                .corruption,
                "\(options.path)/CURRENT does not refer to an existing MANIFEST file"
            )
        }
        let manifest = RecordFile(reading: try content(of: name, in: options))
        guard manifest.corruptAt == nil, manifest.unreadableAt == nil else {
            throw StoreError(.corruption, "\(options.path)/\(name) is corrupt")
        }
        return (name, manifest.records)
    }

    /// Returns the decrypted contents of one database file.
    static func content(
        of name: String,
        in options: RocksOptions
    ) throws(StoreError) -> [UInt8] {
        let path = options.path + "/" + name
        var content: [UInt8] = []
        var status = stat()
        // A write-ahead log file can have 100 MB, which would be copied each time the array grows.
        if stat(path, &status) == 0 { content.reserveCapacity(Int(status.st_size)) }
        let keyring = options.keyring
        let result = withExtendedLifetime(keyring) {
            withUnsafeMutablePointer(to: &content) { content in
                wdb_read_file(keyring?.pointer, path, content) {
                    context,
                    bytes,
                    count in
                    context?.assumingMemoryBound(to: [UInt8].self).pointee
                        .append(contentsOf: UnsafeRawBufferPointer(start: bytes, count: count))
                }
            }
        }
        try check(result)
        return content
    }
}

extension RocksOptions {
    var keyring: DataKeyring? {
        if case .keyring(let keyring) = encryption { keyring } else { nil }
    }
}
