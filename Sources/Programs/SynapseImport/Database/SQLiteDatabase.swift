import ArchiveFormat
import CSQLite
import Glibc
import Platform
import Primitives

/// A connection to an SQLite database. It creates and changes no file of a stopped Synapse.
final class SQLiteDatabase: Database {
    let tablesQuery = "SELECT name FROM sqlite_master WHERE type = 'table'"
    let positionFunction = "instr"

    /// The file stays open, because closing any descriptor would release SQLite's POSIX locks.
    private let file: OpenFile
    private var connection: OpaquePointer?

    /// - Parameter path: An absolute path without symbolic links.
    init(path: String) throws {
        file = try OpenFile(path, O_RDONLY)
        // An ordinary reader creates a write-ahead log and its index, or rewrites the index. In
        // the exclusive mode, which takes no locks with `unix-none`, the index is in memory.
        let (access, locking) =
            try isInUse()
            ? ("", "NORMAL")
            : fileSize(path + "-wal") > 0
                ? ("vfs=unix-none", "EXCLUSIVE") : ("immutable=1", "NORMAL")
        let uri = "file:\(path.utf8.map { "%" + hexadecimal([$0]) }.joined())?\(access)"
        let flags = SQLITE_OPEN_READONLY | SQLITE_OPEN_URI | SQLITE_OPEN_NOMUTEX
        let setup = "PRAGMA locking_mode = \(locking); PRAGMA cache_size = -65536; BEGIN"
        guard sqlite3_open_v2(uri, &connection, flags, nil) == SQLITE_OK,
            warbler_sqlite_keep_log(connection) == SQLITE_OK,
            sqlite3_exec(connection, setup, nil, nil, nil) == SQLITE_OK
        else { throw failure }
    }

    deinit { sqlite3_close(connection) }

    /// Synapse uses a write-ahead log, so it holds a shared lock for as long as it is connected.
    func isInUse() throws -> Bool {
        var lock = flock()
        lock.l_type = Int16(F_WRLCK)
        guard fcntl(file.descriptor, F_GETLK, &lock) == 0 else {
            throw SystemFailure("fcntl", file.path)
        }
        return lock.l_type != Int16(F_UNLCK)
    }

    func cursor(_ query: String, _ argument: String?) throws -> any Cursor {
        try Statement(query, argument, in: self)
    }

    private var failure: ArchiveFailure {
        ArchiveFailure(
            "Cannot read the database \(file.path): \(String(cString: sqlite3_errmsg(connection))). "
                + "Check that it is the intact database of Synapse \(Schema.release)."
        )
    }

    private final class Statement: Cursor {
        private let database: SQLiteDatabase
        private var handle: OpaquePointer?
        private var columns: [String: Int] = [:]

        init(_ query: String, _ argument: String?, in database: SQLiteDatabase) throws {
            self.database = database
            guard sqlite3_prepare_v2(database.connection, query, -1, &handle, nil) == SQLITE_OK,
                argument == nil || warbler_sqlite_bind(handle, argument) == SQLITE_OK
            else { throw database.failure }
            for index in 0..<sqlite3_column_count(handle) {
                columns[String(cString: sqlite3_column_name(handle, index))] = Int(index)
            }
        }

        deinit { sqlite3_finalize(handle) }

        func next() throws -> Row? {
            let status = sqlite3_step(handle)
            guard status != SQLITE_DONE else { return nil }
            guard status == SQLITE_ROW else { throw database.failure }
            return Row(columns: columns, values: (0..<sqlite3_column_count(handle)).map(value))
        }

        private func value(at index: Int32) -> [UInt8]? {
            guard sqlite3_column_type(handle, index) != SQLITE_NULL else { return nil }
            let start = sqlite3_column_blob(handle, index)
            let count = Int(sqlite3_column_bytes(handle, index))
            return Array(UnsafeRawBufferPointer(start: start, count: count))
        }
    }
}
