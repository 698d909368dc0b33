/// A reader for CSV files (RFC 4180) in the variants that spreadsheet programs write.
package enum CSVReader {
    /// One row of a file.
    package struct Record: Sendable, Equatable {
        /// The line on which the row starts, counted from 1.
        package let line: Int
        /// The values without surrounding white space, or nil if a quotation mark is misplaced.
        package let fields: [String]?
    }

    private static let quote = UInt8(ascii: "\"")

    /// Returns the first `limit` rows that are not blank.
    ///
    /// A first line such as `sep=;` selects the separator. Otherwise, the separator is the first
    /// comma, semicolon or tab in the text.
    package static func records(in text: String, limit: Int) -> [Record] {
        var rest = Array(text.utf8)[...]
        if rest.starts(with: "\u{FEFF}".utf8) { rest.removeFirst(3) }
        var separator = rest.first { ",;\t".utf8.contains($0) } ?? UInt8(ascii: ",")
        let directive = rest.drop { $0 == quote }
        if directive.starts(with: "sep=".utf8), let declared = directive.dropFirst(4).first {
            separator = declared
            rest = rest.drop { $0 != 0x0A && $0 != 0x0D }
        }
        var records: [Record] = []
        var line = 1
        while !rest.isEmpty, records.count < limit {
            let start = line
            let fields = readRow(from: &rest, separator: separator, line: &line)
            if fields?.allSatisfy(\.isEmpty) != true {
                records.append(Record(line: start, fields: fields))
            }
        }
        return records
    }

    private static func readRow(
        from rest: inout ArraySlice<UInt8>,
        separator: UInt8,
        line: inout Int
    ) -> [String]? {
        enum State { case start, plain, quoted, closed }
        var (fields, field): ([String], [UInt8]) = ([], [])
        var (state, isValid) = (State.start, true)
        while let byte = rest.popFirst() {
            if byte == 0x0D, rest.first == 0x0A { continue }
            let endsLine = byte == 0x0A || byte == 0x0D
            if endsLine { line += 1 }
            if state == .quoted {
                if byte == quote { state = .closed } else { field.append(byte) }
            } else if endsLine {
                break
            } else if byte == separator {
                fields.append(trimmed(String(decoding: field, as: UTF8.self)))
                (field, state) = ([], .start)
            } else if byte == quote, state != .plain {
                if state == .closed { field.append(quote) }
                state = .quoted
            } else if byte != 0x20 || state == .plain {
                if state == .closed { isValid = false }
                field.append(byte)
                state = .plain
            }
        }
        fields.append(trimmed(String(decoding: field, as: UTF8.self)))
        return isValid && state != .quoted ? fields : nil
    }

    /// Returns a text without white space at its ends.
    package static func trimmed(_ text: String) -> String {
        let scalars = text.unicodeScalars
        guard let first = scalars.firstIndex(where: { !$0.properties.isWhitespace }),
            let last = scalars.lastIndex(where: { !$0.properties.isWhitespace })
        else { return "" }
        return String(scalars[first...last])
    }
}
