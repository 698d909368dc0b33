import Foundation
import Testing

/// Checks that the fields of `Configuration`, its schema and the code that reads it agree.
@Suite("Settings")
struct SettingTests {
    /// The fields that hold the contents of a file which another setting names.
    private static let loadedFromFiles = [
        "branding.logo", "cluster.joinSecret", "outbound.proxyCredentials",
    ]

    private let source: String
    /// The stored properties of all sections and list entries, as `section.field` or `field`.
    private let fields: [String]

    init() throws {
        let source = try Self.code(under: "System/Configuration")
        let sections = try Self.matches(#"^    package var (\w+) = (\w+)\(\)$"#, in: source)
        let types = try Self.matches(
            #"^    package struct (\w+): Sendable, Equatable \{$([\s\S]*?)^    \}"#,
            in: source
        )
        self.source = source
        fields = try types.filter { $0[0] != "Rate" }.flatMap { type -> [String] in
            let prefix = sections.first { $0[1] == type[0] }.map { $0[0] + "." } ?? ""
            return try Self.matches(
                #"^        package var (\w+)(?:: [^{\n=]+)?(?: =.*)?$"#,
                in: type[1]
            )
            .map { prefix + $0[0] }
        }
    }

    /// Returns the text of all Swift files in a directory, without comment lines.
    private static func code(under directory: String) throws -> String {
        try SourceTree.swiftFiles(under: directory).map(SourceTree.read).flatMap(\.lines)
            .filter { !$0.containsBytes(of: "//") || !$0.drop { $0 == " " }.hasPrefix("//") }
            .joined(separator: "\n")
    }

    /// Returns the capture groups of every match.
    private static func matches(_ pattern: String, in text: String) throws -> [[String]] {
        let string = NSString(string: text)
        return try NSRegularExpression(pattern: pattern, options: .anchorsMatchLines)
            .matches(in: text, range: NSRange(location: 0, length: string.length))
            .map { match in
                (1..<match.numberOfRanges).map { string.substring(with: match.range(at: $0)) }
            }
    }

    @Test("Every field of the configuration has a schema entry")
    func schema() throws {
        let entries = Set(
            try Self.matches(#"(?:\\|\$0)\.(\w+(?:\.\w+)?)"#, in: source).map { $0[0] }
        )
        #expect(fields.filter { !entries.contains($0) }.sorted() == Self.loadedFromFiles)
    }

    /// The check compares names, so it cannot detect an unread field with a common name.
    @Test("Every setting is used outside its declaration and its schema entry")
    func readers() throws {
        let code = try Self.code(under: ".")
        let unread = fields.filter {
            Self.count(ofWord: String($0.split(separator: ".").last ?? ""), in: code, limit: 3) < 3
        }
        #expect(fields.contains("limits.jsonDepth") && unread.isEmpty, "\(unread)")
        #expect(Self.count(ofWord: "port", in: "port export ports port2 a.port", limit: 3) == 2)
    }

    /// Counts the occurrences that are not next to a letter or a digit, up to `limit`.
    private static func count(ofWord word: String, in text: String, limit: Int) -> Int {
        text.withCString { start in
            var (count, rest) = (0, start)
            while count < limit, let match = UnsafePointer(strstr(rest, word)) {
                rest = match + word.utf8.count
                let neighbours = [match == start ? 0 : match[-1], rest.pointee]
                if neighbours.allSatisfy({ isalnum(Int32($0)) == 0 }) { count += 1 }
            }
            return count
        }
    }
}
