import Homeserver
import MatrixModel
import Platform
import Primitives

/// The report of what a point-in-time restore does with the later changes.
struct LaterChangeReport {
    /// The maximum number of lines for one kind, apart from the sums of the remaining actors.
    private static let actorsMax = 20
    private static let subjectsPerLine = 5

    private var groups: [LaterChangeSummary.Group] = []

    init(_ summary: LaterChangeSummary) {
        let all = Dictionary(grouping: summary.groups) { $0.first.kind }
        for kind in LaterChange.Kind.allCases {
            groups += all[kind, default: []].prefix(Self.actorsMax)
            let rest = all[kind, default: []].dropFirst(Self.actorsMax)
            let byOutcome = Dictionary(grouping: rest) { $0.outcome.rawValue }
            for (_, others) in byOutcome.sorted(by: { $0.key < $1.key }) {
                guard var sum = others.min(by: { $0.first.time < $1.first.time }) else { continue }
                sum.first.actor = "(others)"
                sum.count = others.reduce(0) { $0 + $1.count }
                sum.subjects = []
                groups.append(sum)
            }
        }
    }

    var json: JSONValue { .array(groups.map(Self.json(of:))) }

    private static func json(of group: LaterChangeSummary.Group) -> JSONValue {
        let actor: JSONValue? = group.first.actor.map { JSONValue.string($0.raw) }
        return [
            "kind": .string(group.first.kind.rawValue),
            "actor": actor ?? JSONValue.null,
            "count": .integer(Int64(group.count)),
            "outcome": .string(group.outcome.rawValue),
            "first_at": .integer(Int64(group.first.time.milliseconds)),
            "subjects": .array(group.subjects.map { JSONValue.string($0.raw) }),
        ]
    }

    var text: String {
        let rest = "Later changes of other kinds, such as settings and profiles, are undone."
        guard !groups.isEmpty else {
            return "No accounts, rooms or files changed after the restore point. " + rest
        }
        let header = ["KIND", "ACTOR", "COUNT", "OUTCOME", "FIRST AT", "AFFECTED"]
        let rows = [header] + groups.map(Self.cells(of:))
        let widths = header.indices.dropLast().map { column in
            rows.reduce(0) { max($0, $1[column].count) }
        }
        var text = "Changes after the restore point:\n"
        for row in rows {
            for (cell, width) in zip(row, widths) {
                text += "  " + cell + String(repeating: " ", count: width - cell.count)
            }
            text += "  \(row[widths.count])\n"
        }
        return text + rest + "\nTo undo changes that are kept, add --discard KIND[:ACTOR]."
    }

    private static func cells(of group: LaterChangeSummary.Group) -> [String] {
        var subjects = group.subjects.sorted().prefix(subjectsPerLine).map(printable)
        if group.subjects.count > subjectsPerLine { subjects.append("and more") }
        return [
            group.first.kind.rawValue, group.first.actor.map(printable) ?? "-", String(group.count),
            group.outcome.rawValue, utc(group.first.time),
            subjects.isEmpty ? "-" : subjects.joined(separator: " "),
        ]
    }

    /// Removes what could control a terminal, because an attacker may have chosen the name.
    static func printable(_ name: ByteString) -> String {
        let bytes: [UInt8] = name.raw.utf8.prefix(255).map {
            (0x21...0x7E).contains($0) ? $0 : 0x3F
        }
        return String(decoding: bytes, as: UTF8.self)
    }
}
