import CRocksDB
import Glibc
package import KeyValue

/// A copy of a database that nobody has open for writing, without what is damaged of it. The
/// original stays as it is, byte for byte.
///
/// Tables are never changed once they are written, so the copy shares them by hard links. The
/// write-ahead files are written anew from the records that are whole; RocksDB replays them in the
/// order of their numbers. So every row is as after its last write that can be read: right but for
/// what the lost writes said.
package struct DatabaseCopy: Sendable {
    package struct Damage: Hashable, Sendable, CustomStringConvertible {
        package let file: String
        /// From the beginning of the file as it lies on the disk; nil when it is not known.
        package let byte: Int?

        package var description: String {
            byte.map { "\(file) is corrupt at byte \($0)" } ?? "\(file) is corrupt"
        }
    }

    package let path: String
    /// Files with damage, but for a write-ahead file's end that was never written whole.
    package private(set) var damage: [Damage] = []
    /// Write-ahead files that end in something that is no write. Most power cuts leave that behind
    /// the last one; where a promised record is missing, it was there.
    package private(set) var unread: [Damage] = []
    /// Rows that the write-ahead files put or deleted.
    package private(set) var operations = 0
    private let original: RocksOptions

    /// - Parameters:
    ///   - options: The original's.
    ///   - path: Where the copy goes; what is there is removed. On the same file system.
    ///   - tables: What the copy does without; rows they share with others stay.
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
        damage = tables.map { Damage(file: $0.name, byte: nil) }
        for file in files where !file.name.hasSuffix(".log") && !left.contains(file.name) {
            let to = path + "/" + file.name
            guard link(options.path + "/" + file.name, to) == 0 else { throw Self.systemError(to) }
        }
        if !tables.isEmpty { try leaveOut(tables) }
        let logs = files.filter { $0.name.hasSuffix(".log") && $0.bytes > 0 }
        // The newest first: see below.
        var next = UInt64.max
        for file in logs.sorted(by: { Self.number($0.name) > Self.number($1.name) }) {
            try copyWrites(of: file, before: &next)
        }
        try Self.sync(path)
    }

    /// - Parameter next: The sequence number that the next file begins with. What lies in this one
    ///   at or above it was never synced, and given up by the start that made the next.
    private mutating func copyWrites(
        of file: StoredFile,
        before next: inout UInt64
    ) throws(StoreError) {
        let content = RecordFile(
            reading: try RocksKeyValueStore.content(of: file.name, in: original)
        )
        let head = file.epoch == nil ? 0 : Int(WDB_HEADER_BYTES)
        if let place = content.damagedAt {
            damage.append(Damage(file: file.name, byte: head + place))
        } else if let place = content.unreadAt {
            unread.append(Damage(file: file.name, byte: head + place))
        }
        let limit = next
        let writes = content.records.filter { Self.sequence($0).map { $0 < limit } ?? false }
        guard let first = writes.first else { return }
        next = Self.sequence(first) ?? next
        for write in writes { operations += Int(Self.littleEndian(write[8..<12])) }
        try write(RecordFile.encode(writes), to: file.name)
    }

    /// Says in the MANIFEST that the tables are deleted (`db/version_edit.h`).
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

    /// Of the first row of a write; nil when it is none.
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

    /// The copy, closed, takes the place of the original, which from then on lies at `kept`, in the
    /// same folder.
    package func replaceOriginal(
        keepingItAt kept: String,
        betweenSteps: () -> Void
    ) throws(StoreError) {
        guard rename(path, kept) == 0 else { throw Self.systemError(kept) }
        betweenSteps()
        try check(wdb_exchange(original.path, kept))
        try Self.sync(original.path + "/..")
    }

    /// Moves a database that nobody has open, within its folder. False when there is none.
    package static func setAside(_ path: String, at kept: String) throws(StoreError) -> Bool {
        guard rename(path, kept) == 0 else {
            if errno == ENOENT { return false }
            throw systemError(kept)
        }
        try sync(kept + "/..")
        return true
    }

    /// Removes the files of a database that nobody has open. The folder stays: it may be a link, or a disk of its
    /// own. There may be none.
    package static func empty(_ path: String) throws(StoreError) {
        // Last: it tells that there is a database.
        let names = try names(in: path).sorted { $1 == "CURRENT" && $0 != "CURRENT" }
        for name in names where unlink(path + "/" + name) != 0 {
            guard errno == EISDIR || errno == ENOENT else { throw systemError(path + "/" + name) }
        }
    }

    /// Removes a database that nobody has open, with its folder. There may be none.
    package static func remove(_ path: String) throws(StoreError) {
        for name in try names(in: path).map({ path + "/" + $0 }) where unlink(name) != 0 {
            guard errno == EISDIR else { throw systemError(name) }
            try remove(name)
        }
        guard rmdir(path) == 0 || errno == ENOENT else { throw systemError(path) }
    }

    /// None where there is no such folder.
    private static func names(in path: String) throws(StoreError) -> [String] {
        guard let folder = opendir(path) else {
            if errno == ENOENT { return [] }
            throw systemError(path)
        }
        defer { closedir(folder) }
        var names: [String] = []
        while let entry = readdir(folder) {
            let name = withUnsafePointer(to: &entry.pointee.d_name) {
                $0.withMemoryRebound(to: CChar.self, capacity: 256) { String(cString: $0) }
            }
            if name != ".", name != ".." { names.append(name) }
        }
        return names
    }

    private static func sync(_ folder: String) throws(StoreError) {
        let descriptor = open(folder, O_RDONLY | O_DIRECTORY | O_CLOEXEC)
        defer { if descriptor >= 0 { close(descriptor) } }
        guard descriptor >= 0, fsync(descriptor) == 0 else { throw systemError(folder) }
    }

    private static func systemError(_ path: String) -> StoreError {
        let code = errno
        return StoreError(
            code == ENOSPC || code == EDQUOT ? .noSpace : .ioError,
            "\(path): \(String(cString: strerror(code)))"
        )
    }
}

extension RocksKeyValueStore {
    /// A database to look at: not a byte of it changes. What is wrong is told of the file that is
    /// damaged: RocksDB blames the MANIFEST for a table that cannot be opened, and for a damaged
    /// CURRENT the file that it names.
    package static func looking(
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

    /// Throws when a table cannot be opened. Damaged rows are not looked for.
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

    /// Throws `.corruption` when the MANIFEST does not read to its end. RocksDB takes a last record
    /// whose length was changed for one that was never finished; then it clears the tables away
    /// that this record named.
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
        guard manifest.damagedAt == nil, manifest.unreadAt == nil else {
            throw StoreError(.corruption, "\(options.path)/\(name) is corrupt")
        }
        return (name, manifest.records)
    }

    /// The plain bytes of one file of a database.
    static func content(
        of name: String,
        in options: RocksOptions
    ) throws(StoreError) -> [UInt8] {
        let path = options.path + "/" + name
        var content: [UInt8] = []
        var status = stat()
        // A write-ahead file may have 100 MB, which would be moved each time the array grows.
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
