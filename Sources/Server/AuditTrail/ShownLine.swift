package import AdminDefinitions
package import AdminProtocol
package import AuditLog
import Primitives
import Platform

/// A line of the record, opened as far as it can be.
package struct ShownLine: Sendable {
    /// From 1.
    package let number: UInt64
    package let line: AuditLine
    private let details: [AuditDetail]

    /// - Parameter openers: of the line's sealed parts; nil for who has none.
    package init(_ leaf: [UInt8], at index: UInt64, openers: (AuditLine) -> [UInt8]?) {
        number = index + 1
        line = AuditLine(leaf) ?? AuditLine(time: .zero, action: "unreadable", outcome: "unknown")
        details = line.opened(with: openers(line))
    }

    package subscript(name: String) -> String? { details.first { $0.name == name }?.value }

    package var value: AdminValue {
        .object(
            [
                .init("number", .integer(Int64(number))),
                .init("time", .string(utc(line.time))),
                .init("action", .string(line.action)), .init("outcome", .string(line.outcome)),
            ] + details.map { .init($0.name, .string($0.value)) }
        )
    }
}

/// Which lines somebody wants to see: of a node, or of an export.
package struct LineSearch: Sendable {
    package static let countMax: Int64 = 10_000
    /// One search reads no more, and says where the next goes on.
    private static let searchedMax: UInt64 = 200_000

    private let count: Int
    private let before: UInt64?
    private let action: String?
    private let who: String?
    private let times: Range<WallTime>

    package init(_ request: AuditListRequest) throws(AdminFailure) {
        func moment(_ name: String, _ text: String?) throws(AdminFailure) -> WallTime? {
            guard let text else { return nil }
            guard let found = parseUTC(text) ?? parseUTC(text + " 00:00") else {
                throw .badArgument(
                    """
                    Invalid --\(name). Use a UTC date or time, such as 2026-12-24 or '2026-12-24 \
                    17:30'.
                    """
                )
            }
            return found
        }
        let wanted = request.count ?? 50
        guard (1...Self.countMax).contains(wanted) else {
            throw .badArgument(
                """
                --count must be between 1 and \(Self.countMax). Use --before to see older \
                entries.
                """
            )
        }
        count = Int(wanted)
        before = request.before.map { UInt64(max($0, 1)) }
        action = request.action
        who = request.user
        let since = try moment("since", request.since) ?? .zero
        times = since..<max(since, try moment("until", request.until) ?? .distantFuture)
    }

    /// The newest that fit, oldest first.
    /// - Parameter read: lines that lie in one tile.
    package func run(
        in size: UInt64,
        read: (Range<UInt64>) throws -> [ShownLine]
    ) rethrows -> AdminValue {
        let top = before.map { min($0 - 1, size) } ?? size
        var end = top
        var found: [ShownLine] = []
        while end > 0, found.count < count, top - end < Self.searchedMax {
            let range = Tiles.range(around: end - 1, in: end)
            found += try read(range).reversed().filter(fits).prefix(count - found.count)
            end = found.count == count ? found[count - 1].number - 1 : range.lowerBound
        }
        return [
            "entries": .array(found.reversed().map(\.value)),
            "next_before": end > 0 ? .integer(Int64(end + 1)) : .null,
        ]
    }

    private func fits(_ shown: ShownLine) -> Bool {
        guard times.contains(shown.line.time) else { return false }
        if let action, !(shown.line.action + ".").hasPrefix(action + ".") { return false }
        guard let who else { return true }
        return ["actor", "approver", "subject"].compactMap { shown[$0] }.contains {
            $0 == who || $0 == "unix:\(who)" || $0.hasPrefix("@\(who):")
        }
    }

    /// One line, by the number that people know it by.
    package static func line(
        _ number: Int64,
        in size: UInt64,
        read: (Range<UInt64>) throws -> [ShownLine]
    ) throws -> AdminValue {
        guard number > 0, number <= size,
            let line = try read(UInt64(number - 1)..<UInt64(number)).first
        else {
            throw AdminFailure.badArgument(
                "Audit entry \(number) does not exist. The entries are numbered 1 to \(size)."
            )
        }
        return line.value
    }
}
