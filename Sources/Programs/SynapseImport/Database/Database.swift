import MatrixModel
import Primitives

/// One read-only transaction on Synapse's database.
protocol Database {
    /// A query that returns the `name` of each table.
    var tablesQuery: String { get }

    /// The SQL function that returns the position of its second argument within the first.
    var positionFunction: String { get }

    /// Starts a query in which `$1` stands for `argument`. Several cursors can be open at once.
    func cursor(_ query: String, _ argument: String?) throws -> any Cursor

    /// Returns whether another program, such as Synapse, uses the database.
    func isInUse() throws -> Bool
}

/// The result of a query, which is read in constant memory.
protocol Cursor: AnyObject {
    /// Returns the next row, or nil at the end. Do not call it again after the end.
    func next() throws -> Row?
}

extension Database {
    func forEach(_ query: String, _ argument: String? = nil, _ body: (Row) throws -> Void) throws {
        let rows = try cursor(query, argument)
        while let row = try rows.next() { try body(row) }
    }

    /// Calls `body` for each run of consecutive rows that are equal in `columns`.
    func forEachGroup(_ query: String, by columns: String..., body: ([Row]) throws -> Void) throws {
        var group: [Row] = []
        try forEach(query) { row in
            if let last = group.last, columns.contains(where: { last.bytes($0) != row.bytes($0) }) {
                try body(group)
                group = []
            }
            group.append(row)
        }
        if !group.isEmpty { try body(group) }
    }

    func first(_ query: String, _ argument: String? = nil) throws -> Row? {
        try cursor(query, argument).next()
    }

    /// Counts the rows of `source`, which is a table with an optional `WHERE` clause.
    func count(_ source: String) throws -> Int {
        Int(try first("SELECT count(*) AS total FROM \(source)")?.integer("total") ?? 0)
    }
}

/// A row whose values have the same form in both databases: numbers as text, and nil for `NULL`.
struct Row {
    /// The depth leaves room for the archive record that encloses a value.
    private static let jsonLimits = {
        var limits = JSONLimits.stored
        limits.depth -= 8
        return limits
    }()

    let columns: [String: Int]
    let values: [[UInt8]?]

    func bytes(_ column: String) -> [UInt8]? {
        guard let index = columns[column] else { preconditionFailure("no column \(column)") }
        return values[index]
    }

    func text(_ column: String) -> String? {
        bytes(column).map { String(decoding: $0, as: UTF8.self) }
    }

    /// The text of a column, which is empty for `NULL`.
    subscript(_ column: String) -> String { text(column) ?? "" }

    func id<ID: ByteStringRepresentable>(_ column: String) -> ID { ID(trusted: self[column]) }

    func integer(_ column: String) -> Int64? { text(column).flatMap { Int64($0) } }

    func flag(_ column: String) -> Bool {
        let value = self[column]
        return value == "1" || value == "t"
    }

    /// Returns a JSON string, or JSON's `null`.
    func string(_ column: String) -> JSONValue { text(column).map(JSONValue.string) ?? .null }

    /// Parses a column. Returns nil for `NULL`, and for JSON that Warbler cannot represent.
    func json(_ column: String) -> JSONView? {
        bytes(column).flatMap { try? JSONDocument(parsing: $0, limits: Self.jsonLimits).root }
    }

    /// The columns `type` and `state_key`.
    var slot: StateSlot { StateSlot(self["type"], self["state_key"]) }
}
