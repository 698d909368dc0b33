import Homeserver
package import MatrixModel
import Primitives
import Sync

/// The validated `room_events` category of `POST /search`.
package struct SearchRequest: Sendable {
    /// The events that are returned around each result.
    struct Context: Sendable {
        let before: Int
        let after: Int
        let includesProfiles: Bool
    }

    /// A key by which results are grouped.
    enum Grouping: String, CaseIterable {
        case room = "room_id"
        case sender
    }

    /// The most hits that one request collects. The `rank` order sorts this many at a time.
    static let hitsMax = 500
    private static let termBytesMax = 1_024
    private static let contextEventsMax: Int64 = 100

    let term: String
    let keys: Set<SearchedKey>
    let filter: EventFilter
    let isRanked: Bool
    let context: Context?
    let includesState: Bool
    let groupings: Set<Grouping>
    let cursor: SearchCursor?

    /// The most results in one response.
    var limit: Int { max(1, min(filter.limit ?? 10, Self.hitsMax)) }

    /// - Parameter nextBatch: The `next_batch` of the previous response, if any.
    package init(parsing body: JSONView, nextBatch: String?) throws(MatrixError) {
        term = try body.requiredText("search_term")
        guard term.utf8.count <= Self.termBytesMax else {
            throw .invalidParam("search_term must not be longer than \(Self.termBytesMax) bytes")
        }
        keys = try Self.choices(try body.texts("keys"), "keys") ?? Set(SearchedKey.allCases)
        filter = try EventFilter(parsing: try body.object("filter"))
        try filter.checkIDs()
        switch try body.text("order_by") {
        case nil, "rank": isRanked = true
        case "recent": isRanked = false
        default: throw .invalidParam("order_by must be rank or recent")
        }
        if let wanted = try body.object("event_context") {
            context = Context(
                before: try Self.contextLimit("before_limit", in: wanted),
                after: try Self.contextLimit("after_limit", in: wanted),
                includesProfiles: try wanted.flag("include_profile") ?? false
            )
        } else {
            context = nil
        }
        includesState = try body.flag("include_state") ?? false
        var names: [String] = []
        for group in try body.object("groupings")?.list("group_by") ?? [] {
            guard group.isObject else { throw .badJSON("group_by must contain JSON objects") }
            if let name = try group.text("key") { names.append(name) }
        }
        groupings = try Self.choices(names, "group_by") ?? []
        if let nextBatch, !nextBatch.isEmpty {
            guard let parsed = SearchCursor(nextBatch) else {
                throw .invalidParam("next_batch is not a token from a search response")
            }
            cursor = parsed
        } else {
            cursor = nil
        }
    }

    private static func contextLimit(
        _ name: StaticString,
        in context: JSONView
    ) throws(MatrixError) -> Int {
        let limit = try context.integer(name) ?? 5
        guard limit >= 0 else { throw .invalidParam("\(name) must be a non-negative integer") }
        return Int(min(limit, contextEventsMax))
    }

    private static func choices<Choice: RawRepresentable<String> & CaseIterable & Hashable>(
        _ names: [String]?,
        _ field: String
    ) throws(MatrixError) -> Set<Choice>? {
        guard let names else { return nil }
        let chosen = names.compactMap { Choice(rawValue: $0) }
        guard chosen.count == names.count else {
            let valid = Choice.allCases.map(\.rawValue).joined(separator: ", ")
            throw .invalidParam("\(field) may contain only \(valid)")
        }
        return Set(chosen)
    }
}
