import AdminAPI
import AdminProtocol
import Primitives
import Testing

/// Tests the order, the paging and the export of lists.
@Suite("Lists")
struct ListTests {
    private func sorted<Item>(
        _ items: [Item],
        descending: Bool = false,
        by position: (Item) -> ListPosition
    ) throws -> [Item] {
        try allPages { after, _ in
            try Paging(search: nil, after: after, limit: 2)
                .page(of: items, descending: descending, by: position)
        }
    }

    @Test("Pages contain each item once, even if sort values are equal", arguments: [false, true])
    func numbers(descending: Bool) throws {
        let values: [UInt64] = [10, 9, .max, 9, 9, 0]
        let found = try sorted(Array(values.indices), descending: descending) {
            ListPosition(ByteString("@\($0)"), number: values[$0])
        }
        #expect(found == (descending ? [2, 0, 4, 3, 1, 5] : [5, 1, 3, 4, 0, 2]))
    }

    @Test("Names are sorted without case and accents, and a missing name is last")
    func names() throws {
        let expected: [String?] = ["ann", "Änne", "ben", "Zoe", "张", nil]
        let found = try sorted(expected.reversed()) { ListPosition(ByteString("@a"), name: $0) }
        #expect(found == expected)
    }

    @Test(
        "An exported cell cannot start a formula or contain a control character",
        arguments: [
            ("=1+1", "'=1+1"), ("\t@SUM(A1)", " '@SUM(A1)"), ("a;\"-2", "a;\"\"'-2"),
            ("a\r\n+1\u{1B}", "a  +1 "), ("＝1", "'＝1"), ("a-b@c.org, x", "a-b@c.org, x"),
        ]
    )
    func cells(value: String, expected: String) {
        #expect(CSVWriter.text([[value]]) == "\u{FEFF}\"\(expected)\"")
    }
}
