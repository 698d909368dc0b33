import AdminProtocol
import MatrixModel
import Primitives
import Platform

/// A text formatter for command results. It prints one field per line, and a list of objects as a table.
///
/// The name of an integer field selects its format: `bytes` and `…_bytes` are sizes; `…_ms`, `seconds` and
/// `…_seconds` are durations; `timestamp`, `…_at`, `…_since` and `…_until` are milliseconds since
/// the Unix epoch.
enum Report {
    static func text(_ value: JSONValue) -> String {
        lines(value, indent: "").joined(separator: "\n")
    }

    /// Returns all fields on one line, such as `entries 120000, percent 40`.
    static func oneLine(_ value: JSONValue) -> String {
        guard let members = value.members else { return scalar(value) }
        return members.map { "\(label($0.key)) \(field($0))" }.joined(separator: ", ")
    }

    /// Breaks a text at spaces into lines of at most `width` characters. A longer word is not split.
    static func wrapped(_ text: String, width: Int) -> [String] {
        var lines: [String] = []
        for word in text.split(separator: " ") {
            if let last = lines.last, last.count + word.count < width {
                lines[lines.count - 1] += " " + word
            } else {
                lines.append(String(word))
            }
        }
        return lines
    }

    /// Returns a size in binary units, such as `512 B` or `1.5 GiB`.
    static func size(_ bytes: some BinaryInteger) -> String {
        guard bytes >= 1_024 else { return "\(bytes) B" }
        var tenths = Double(bytes) / 102.4
        var units = ["KiB", "MiB", "GiB", "TiB", "PiB", "EiB"][...]
        while tenths.rounded() >= 10_240, units.count > 1 {
            tenths /= 1_024
            units.removeFirst()
        }
        return "\(tenths.rounded() / 10) \(units[units.startIndex])"
    }

    /// Returns a duration in its two largest units, such as `250ms`, `3m 20s` or `2d 5h`.
    static func duration(milliseconds: some BinaryInteger) -> String {
        let total = Int64(clamping: milliseconds)
        guard total >= 1_000 else { return total == 0 ? "0s" : "\(total)ms" }
        let seconds = total / 1_000
        let parts = [
            (seconds / 86_400, "d"), (seconds / 3_600 % 24, "h"), (seconds / 60 % 60, "m"),
            (seconds % 60, "s"),
        ]
        return parts.drop { $0.0 == 0 }.prefix(2).filter { $0.0 > 0 }.map { "\($0)\($1)" }
            .joined(separator: " ")
    }

    /// Returns a time since the Unix epoch as a date, such as `2026-12-26 16:43:36 UTC`.
    static func time(milliseconds: some BinaryInteger) -> String {
        readableUTC(WallTime(milliseconds: UInt64(clamping: milliseconds)))
    }

    private static func field(_ member: JSONValue.Member) -> String {
        guard let number = member.value.integer else { return scalar(member.value) }
        switch member.key.split(separator: "_").last {
        case "bytes": return size(number)
        case "ms": return duration(milliseconds: number)
        case "seconds":
            let (product, overflow) = number.multipliedReportingOverflow(by: 1_000)
            return duration(milliseconds: overflow ? .max : product)
        case "at", "since", "until", "timestamp": return time(milliseconds: number)
        default: return scalar(member.value)
        }
    }

    private static func lines(_ value: JSONValue, indent: String) -> [String] {
        switch value {
        case .object(let members): group(members, indent: indent)
        case .array(let items): list(items, indent: indent)
        default: [indent + scalar(value)]
        }
    }

    private static func group(_ members: [JSONValue.Member], indent: String) -> [String] {
        let simple = members.filter { !isNested($0.value) }
        let width = simple.map { label($0.key).count }.max() ?? 0
        var result: [String] = []
        for member in members {
            if isNested(member.value) {
                result.append("\(indent)\(label(member.key)):")
                result += lines(member.value, indent: indent + "  ")
            } else {
                let name = padded(label(member.key), to: width)
                result.append("\(indent)\(name)  \(field(member))")
            }
        }
        return result
    }

    private static func list(_ items: [JSONValue], indent: String) -> [String] {
        let rows = items.compactMap(\.members)
        guard !rows.isEmpty, rows.count == items.count else {
            return items.isEmpty ? [indent + "none"] : items.map { indent + scalar($0) }
        }
        var columns: [String] = []
        for row in rows {
            for member in row where !columns.contains(member.key) { columns.append(member.key) }
        }
        var table = [columns.map { label($0).uppercased() }]
        for row in rows {
            table.append(
                columns.map { column in
                    row.first { $0.key == column }.map(field) ?? ""
                }
            )
        }
        let widths = columns.indices.map { column in table.map { $0[column].count }.max() ?? 0 }
        return table.map { row in
            var line = indent
            for (column, cell) in row.enumerated() {
                line += column == row.count - 1 ? cell : padded(cell, to: widths[column] + 2)
            }
            while line.last == " " { line.removeLast() }
            return line
        }
    }

    private static func isNested(_ value: JSONValue) -> Bool {
        switch value {
        case .object(let members): !members.isEmpty
        case .array(let items): !items.isEmpty
        default: false
        }
    }

    private static func scalar(_ value: JSONValue) -> String {
        switch value {
        case .null: "-"
        case .bool(let flag): flag ? "yes" : "no"
        case .string(let text): printable(text)
        case .array(let items): items.isEmpty ? "none" : items.map(scalar).joined(separator: ", ")
        case .object(let members) where members.isEmpty: "none"
        default: value.json()
        }
    }

    /// Replaces control characters. Users choose names, and a control character in a name could
    /// manipulate the terminal.
    private static func printable(_ text: String) -> String {
        String(
            String.UnicodeScalarView(
                text.unicodeScalars.map {
                    let isControl =
                        $0.value < 0x20 || (0x7F...0x9F).contains($0.value)
                        || (0x202A...0x202E).contains($0.value)
                        || (0x2066...0x2069).contains($0.value)
                    return isControl ? "\u{FFFD}" : $0
                }
            )
        )
    }

    /// Returns a field's name without its unit, because the formatted value shows the unit.
    private static func label(_ name: String) -> String {
        let words = name.split(separator: "_")
        guard let last = words.last, ["bytes", "ms", "seconds"].contains(last) else {
            return words.joined(separator: " ")
        }
        guard words.count > 1 else { return last == "bytes" ? "size" : "duration" }
        return words.dropLast().joined(separator: " ")
    }

    private static func padded(_ text: String, to width: Int) -> String {
        text + String(repeating: " ", count: max(0, width - text.count))
    }
}

/// Returns a count with a noun in the singular or the regular plural, such as "2 nodes".
func counted(_ count: some BinaryInteger, _ noun: String) -> String {
    "\(count) \(noun)\(count == 1 ? "" : "s")"
}
