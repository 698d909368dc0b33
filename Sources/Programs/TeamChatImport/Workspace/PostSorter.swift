import ArchiveFormat
import CSQLite

/// A temporary SQLite database that sorts any number of posts in constant memory.
///
/// SQLite unlinks the file as soon as it has opened it, so a crash leaves no messages behind.
final class PostSorter {
    private var database: OpaquePointer?
    private var statements: [String: OpaquePointer] = [:]

    init() throws {
        try check(sqlite3_open("", &database))
        let schema = """
            PRAGMA temp_store = FILE; PRAGMA journal_mode = OFF; PRAGMA cache_size = -65536;
            CREATE TABLE post (channel INT, key INT, time INT, thread INT, files INT, data BLOB, UNIQUE (channel, key));
            CREATE INDEX timeline ON post (channel, time, key);
            CREATE TABLE file (source BLOB PRIMARY KEY) WITHOUT ROWID;
            BEGIN
            """
        try check(sqlite3_exec(database, schema, nil, nil, nil))
    }

    deinit {
        for statement in statements.values { sqlite3_finalize(statement) }
        sqlite3_close(database)
    }

    /// Returns false if the channel already has a post with the same key.
    func insert(_ post: Post, in channel: Channel) throws -> Bool {
        let (time, key) = post.position
        let numbers = [channel.number, key, time, post.thread, Int64(post.attachments.count)]
        try run("INSERT OR IGNORE INTO post VALUES (?, ?, ?, ?, ?, ?)", numbers, blob: post.encoded)
        return sqlite3_changes(database) == 1
    }

    /// Returns whether a post exists and is not itself a reply.
    func hasThreadRoot(_ key: Int64, in channel: Channel) throws -> Bool {
        var exists = false
        try run(
            "SELECT 1 FROM post WHERE channel = ? AND key = ? AND thread = 0",
            [channel.number, key]
        ) { _ in exists = true }
        return exists
    }

    /// Calls `body` with the posts of a channel in the order of their positions.
    func forEachPost(in channel: Channel, _ body: (Post) throws -> Void) throws {
        try run("SELECT data FROM post WHERE channel = ? ORDER BY time, key", [channel.number]) {
            try body(Post(decoding: $0))
        }
    }

    /// Calls `body` once for each file, with the earliest post that refers to the file.
    func forEachAttachment(_ body: (Attachment, Post) throws -> Void) throws {
        try run("SELECT data FROM post WHERE files > 0 ORDER BY time") { data in
            let post = try Post(decoding: data)
            for attachment in post.attachments {
                try run(
                    "INSERT OR IGNORE INTO file VALUES (?)",
                    blob: Array(attachment.source.utf8)
                )
                if sqlite3_changes(database) == 1 { try body(attachment, post) }
            }
        }
    }

    /// Binds the numbers and then the blob, and calls `row` with the first column of each row.
    private func run(
        _ sql: String,
        _ numbers: [Int64] = [],
        blob: [UInt8]? = nil,
        row: ([UInt8]) throws -> Void = { _ in }
    ) throws {
        if statements[sql] == nil {
            try check(sqlite3_prepare_v2(database, sql, -1, &statements[sql], nil))
        }
        let statement = statements[sql]
        defer { sqlite3_reset(statement) }
        for (index, number) in numbers.enumerated() {
            try check(sqlite3_bind_int64(statement, Int32(index + 1), number))
        }
        if let blob {
            // Swift does not import `SQLITE_TRANSIENT`, which makes SQLite copy the bytes.
            let transient = unsafeBitCast(-1, to: sqlite3_destructor_type.self)
            try check(
                sqlite3_bind_blob64(
                    statement,
                    Int32(numbers.count + 1),
                    blob,
                    UInt64(blob.count),
                    transient
                )
            )
        }
        while case let status = sqlite3_step(statement), status != SQLITE_DONE {
            try check(status)
            let start = sqlite3_column_blob(statement, 0)
            try row(
                Array(
                    UnsafeRawBufferPointer(
                        start: start,
                        count: Int(sqlite3_column_bytes(statement, 0))
                    )
                )
            )
        }
    }

    private func check(_ status: Int32) throws {
        guard status == SQLITE_OK || status == SQLITE_ROW else {
            throw ArchiveFailure(
                "Cannot sort the messages in a temporary file: \(String(cString: sqlite3_errstr(status))). "
                    + "Set TMPDIR to a directory with more free space."
            )
        }
    }
}
