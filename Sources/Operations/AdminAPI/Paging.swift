package import AdminProtocol
import MatrixModel
package import Primitives
import UnicodeText

/// The place of an item in a sorted list, which also serves as the cursor of the next page.
///
/// It consists of the sort value and the item's ID, so it is unique and outlasts the item.
package struct ListPosition {
    fileprivate let key: ByteString

    package init(_ id: some ByteStringRepresentable) { key = ByteString(id.raw) }

    package init(_ id: some ByteStringRepresentable, number: UInt64) {
        let digits = String(number)
        key = ByteString(String(repeating: "0", count: 20 - digits.utf8.count) + digits + id.raw)
    }

    /// Sorts by the first 48 bytes of a name, ignoring case and accents. Nil sorts last.
    package init(_ id: some ByteStringRepresentable, name: String?) {
        let value = name.map { hexadecimal(SearchText($0).bytes.prefix(48)) } ?? "z"
        key = ByteString(value + "." + id.raw)
    }
}

/// The validated arguments of a command that returns one page of a list.
package struct Paging: Sendable {
    private static let textBytesMax = 512

    /// The search text, which is empty if the request has none.
    let search: String
    let after: String?
    let limit: Int

    package init(search: String?, after: String?, limit: Int64?) throws(AdminFailure) {
        let limit = limit ?? 100
        guard (1...pageItemsMax).contains(limit) else {
            throw .badArgument("The argument `limit` must be from 1 to \(pageItemsMax).")
        }
        guard [search, after].allSatisfy({ ($0?.utf8.count ?? 0) <= Self.textBytesMax }) else {
            throw .badArgument(
                "The arguments `search` and `after` may have at most \(Self.textBytesMax) bytes."
            )
        }
        (self.search, self.after, self.limit) = (search ?? "", after, Int(limit))
    }

    /// Returns the requested page of a complete list in any order, with the cursor of the next page.
    package func page<Item>(
        of items: [Item],
        descending: Bool,
        by position: (Item) throws -> ListPosition
    ) rethrows -> (items: [Item], next: String?) {
        func precedes(_ a: ByteString, _ b: ByteString) -> Bool { descending ? b < a : a < b }
        let start = after.map { ByteString($0) }
        var best: [(key: ByteString, item: Item)] = []
        // The items after this key are on later pages, and need not be sorted.
        var end: ByteString?
        func trim() {
            best.sort { precedes($0.key, $1.key) }
            guard best.count > limit else { return }
            best.removeLast(best.count - limit)
            end = best[limit - 1].key
        }
        for item in items {
            let key = try position(item).key
            if let start, !precedes(start, key) { continue }
            if let end, precedes(end, key) { continue }
            best.append((key, item))
            if best.count == 2 * limit { trim() }
        }
        trim()
        return (best.map(\.item), end?.raw)
    }

    /// Validates the argument `inactive_days`, and returns it in milliseconds.
    static func inactivity(days: Int64?) throws(AdminFailure) -> UInt64? {
        guard let days else { return nil }
        guard (1...36_500).contains(days) else {
            throw .badArgument("The argument `inactive_days` must be from 1 to 36500.")
        }
        return UInt64(days) * millisecondsPerDay
    }
}
