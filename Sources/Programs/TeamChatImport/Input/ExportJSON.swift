import ArchiveFormat
import MatrixModel
import Primitives

/// A parser for the JSON of an export. It repairs text that users of the source can store but
/// Warbler rejects, so that one message cannot stop an import.
enum ExportJSON {
    private static let limits = {
        var limits = JSONLimits(bytes: 1 << 29, depth: 32, values: 1 << 24)
        limits.rejectsDuplicateKeys = false
        return limits
    }()

    /// - Parameter line: The line of `file` at which `bytes` begin.
    /// - Parameter notes: The archive that receives the note about a repair.
    /// - Throws: An error that names the file and the line.
    static func parse(
        _ bytes: [UInt8],
        of file: ExportFile,
        line: Int = 1,
        notes: ArchiveWriter?
    ) throws -> JSONView {
        if let document = try? JSONDocument(parsing: bytes, limits: limits) { return document.root }
        let bytes = withoutDeepValues(withValidText(bytes))
        let root: JSONView
        do throws(JSONError) {
            root = try JSONDocument(parsing: bytes, limits: limits).root
        } catch {
            let (offset, problem): (Int, String) =
                switch error {
                case .unexpectedByte(let offset), .controlCharacter(let offset),
                    .invalidEscape(let offset),
                    .invalidNumber(let offset), .trailingBytes(let offset):
                    (offset, "invalid JSON")
                default: (bytes.count, error.description)
                }
            let line = line + bytes.prefix(offset).count { $0 == 0x0A }
            throw ArchiveFailure(damaged: "\(file.name), line \(line)", problem)
        }
        try notes?.addNote(
            .changed,
            "Invalid Unicode, excessive combining marks or deeply nested values were removed.",
            subject: "\(file.name), line \(line)"
        )
        return root
    }

    /// Returns a view of a value that was built from parts of an export.
    static func view(of value: JSONValue) throws -> JSONView {
        try JSONDocument(parsing: value.serialized(), limits: limits).root
    }

    /// Replaces invalid UTF-8 and unpaired surrogates, and shortens runs of combining marks.
    private static func withValidText(_ bytes: [UInt8]) -> [UInt8] {
        var (rest, unescaped): (ArraySlice<UInt8>, [UInt8]) = (bytes[...], [])
        if rest.starts(with: "\u{FEFF}".utf8) { rest.removeFirst(3) }
        while !rest.isEmpty {
            var units: [UInt16] = []
            while rest.starts(with: #"\u"#.utf8),
                let pair = hexadecimalBytes(rest.dropFirst(2).prefix(4), allowsUppercase: true),
                pair.count == 2, pair[0] > 0
            {
                units.append(UInt16(pair[0]) << 8 | UInt16(pair[1]))
                rest.removeFirst(6)
            }
            if !units.isEmpty { unescaped += String(decoding: units, as: UTF16.self).utf8 }
            let count = rest.first == UInt8(ascii: "\\") ? 2 : 1
            unescaped += rest.prefix(count)
            rest = rest.dropFirst(count)
        }
        return Array(CombiningMarks.trim(String(decoding: unescaped, as: UTF8.self)).utf8)
    }

    /// Empties the arrays and objects at the maximum depth, but keeps their line breaks.
    private static func withoutDeepValues(_ bytes: [UInt8]) -> [UInt8] {
        var (depth, isQuoted, isEscaped) = (0, false, false)
        return bytes.filter { byte in
            let before = depth
            switch Unicode.Scalar(byte) {
            case _ where isEscaped: isEscaped = false
            case "\\": isEscaped = true
            case "\"": isQuoted.toggle()
            case "[", "{": depth += isQuoted ? 0 : 1
            case "]", "}": depth -= isQuoted ? 0 : 1
            default: break
            }
            return min(before, depth) < limits.depth || byte == 0x0A
        }
    }
}

/// Lenient accessors, because exports write an absent value as `null`, as `""` or not at all.
extension JSONView {
    subscript(text key: StaticString) -> String? {
        self[key]?.string.flatMap { $0.isEmpty ? nil : $0 }
    }
    subscript(list key: StaticString) -> [JSONView] { self[key].map { Array($0.elements) } ?? [] }
    subscript(texts key: StaticString) -> [String] { self[list: key].compactMap(\.string) }
    subscript(flag key: StaticString) -> Bool { self[key]?.bool == true }
    subscript(number key: StaticString) -> Int64 { self[key]?.integer ?? 0 }
}

extension String {
    /// The first 255 bytes with spaces in place of control characters, for a name or an error.
    var singleLine: String {
        let scalars = prefix(bytes: 255).unicodeScalars.map {
            $0.properties.generalCategory == .control ? " " : $0
        }
        return String(UnicodeScalarView(scalars))
    }

    /// Returns the longest prefix of whole code points that has at most `bytes` bytes.
    func prefix(bytes: Int) -> String {
        String(
            decoding: Array(utf8.prefix(bytes + 1))[...].wholeScalars(bytes: bytes),
            as: UTF8.self
        )
    }
}

extension ArraySlice<UInt8> {
    /// Returns the longest prefix of this UTF-8 text that has at most `bytes` bytes and is valid.
    func wholeScalars(bytes: Int) -> Self {
        guard count > bytes else { return self }
        return self[..<(prefix(bytes + 1).lastIndex { $0 & 0xC0 != 0x80 } ?? startIndex + bytes)]
    }
}
