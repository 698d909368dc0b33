import AdminProtocol

/// The validated arguments of a command that returns one page of a list.
struct Paging: Sendable {
    private static let limitMax: Int64 = 1_000
    private static let textBytesMax = 255

    /// The search text, which is empty if the request has none.
    let search: String
    let after: String?
    let limit: Int

    init(search: String?, after: String?, limit: Int64?) throws(AdminFailure) {
        let limit = limit ?? 100
        guard (1...Self.limitMax).contains(limit) else {
            throw .badArgument("The argument `limit` must be from 1 to \(Self.limitMax).")
        }
        guard [search, after].allSatisfy({ ($0?.utf8.count ?? 0) <= Self.textBytesMax }) else {
            throw .badArgument(
                "The arguments `search` and `after` may have at most \(Self.textBytesMax) bytes."
            )
        }
        (self.search, self.after, self.limit) = (search ?? "", after, Int(limit))
    }
}
