import ArchiveFormat
import CPostgres
import Platform

/// A connection to PostgreSQL that reads one snapshot through server-side cursors.
final class PostgresDatabase: Database {
    /// The object ID of the type `bytea`.
    private static let binaryType: Oid = 17
    private static let rowsPerFetch = 500

    let tablesQuery = "SELECT tablename AS name FROM pg_tables WHERE schemaname = current_schema()"
    let positionFunction = "strpos"

    private let connection: OpaquePointer?
    private var cursorCount = 0

    /// - Parameter parameters: The connection parameters of libpq.
    init(parameters: [(name: String, value: String)]) throws {
        connection = Self.withStrings(parameters.map(\.name)) { names in
            Self.withStrings(parameters.map(\.value)) { PQconnectdbParams(names, $0, 0) }
        }
        guard PQstatus(connection) == CONNECTION_OK else { throw failure }
        // Compiling the query for each room would take longer than running it.
        for setting in [
            "jit = off", "client_encoding = 'UTF8'", "statement_timeout = 0",
            "idle_in_transaction_session_timeout = 0",
        ] {
            try execute("SET \(setting)")
        }
        try execute("BEGIN ISOLATION LEVEL REPEATABLE READ READ ONLY")
    }

    deinit { PQfinish(connection) }

    func isInUse() throws -> Bool {
        try execute("SELECT pg_stat_clear_snapshot()")
        let sessions = """
            pg_stat_activity WHERE datname = current_database() AND pid <> pg_backend_pid()
            AND (usename = current_user
                OR usename IN (SELECT tableowner FROM pg_tables WHERE tablename = 'event_json'))
            """
        return try count(sessions) > 0
    }

    func cursor(_ query: String, _ argument: String?) throws -> any Cursor {
        cursorCount += 1
        let name = "rows\(cursorCount)"
        try execute("DECLARE \(name) NO SCROLL CURSOR FOR \(query)", argument)
        return Portal(name: name, in: self)
    }

    private var failure: ArchiveFailure {
        let reason = String(cString: PQerrorMessage(connection)).prefix { $0 != "\n" }
        return ArchiveFailure(
            "Cannot read Synapse's PostgreSQL database: \(reason). Check that PostgreSQL is running, "
                + "and that `database.args` in Synapse's configuration works on this machine."
        )
    }

    @discardableResult
    private func execute(_ statement: String, _ argument: String? = nil) throws -> [Row] {
        let arguments = argument.map { [$0] } ?? []
        let result = Self.withStrings(arguments) {
            PQexecParams(connection, statement, Int32(arguments.count), nil, $0, nil, nil, 0)
        }
        defer { PQclear(result) }
        guard [PGRES_COMMAND_OK, PGRES_TUPLES_OK].contains(PQresultStatus(result)) else {
            throw failure
        }
        let fields = 0..<PQnfields(result)
        var columns: [String: Int] = [:]
        for field in fields { columns[String(cString: PQfname(result, field))] = Int(field) }
        return (0..<PQntuples(result)).map { row in
            Row(
                columns: columns,
                values: fields.map { Self.value(in: result, row: row, field: $0) }
            )
        }
    }

    private static func value(in result: OpaquePointer?, row: Int32, field: Int32) -> [UInt8]? {
        guard PQgetisnull(result, row, field) == 0 else { return nil }
        var count = Int(PQgetlength(result, row, field))
        let text = Array(
            UnsafeRawBufferPointer(start: PQgetvalue(result, row, field), count: count)
        )
        guard PQftype(result, field) == binaryType else { return text }
        let bytes = PQunescapeBytea(text + [0], &count)
        defer { PQfreemem(bytes) }
        return Array(UnsafeBufferPointer(start: bytes, count: count))
    }

    private static func withStrings(
        _ strings: [String],
        _ body: ([UnsafePointer<CChar>?]) -> OpaquePointer?
    ) -> OpaquePointer? {
        withCStrings(strings) { array in body((0...strings.count).map { UnsafePointer(array[$0]) })
        }
    }

    private final class Portal: Cursor {
        private let name: String
        private let database: PostgresDatabase
        private var rows: ArraySlice<Row> = []
        private var hasMore = true

        init(name: String, in database: PostgresDatabase) {
            self.name = name
            self.database = database
        }

        // A failure aborts the transaction, so the next query reports it.
        deinit { _ = try? database.execute("CLOSE \(name)") }

        func next() throws -> Row? {
            if rows.isEmpty, hasMore {
                rows = try database.execute("FETCH \(rowsPerFetch) FROM \(name)")[...]
                hasMore = rows.count == rowsPerFetch
            }
            return rows.popFirst()
        }
    }
}
