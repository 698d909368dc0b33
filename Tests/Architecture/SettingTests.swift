import Foundation
import Testing

/// Checks that the settings and the code that reads them agree.
@Suite("Settings")
struct SettingTests {
    /// Returns the field of each setting.
    private func fields() throws -> [String] {
        let settings = try SourceTree.words(
            #"(?m)^    setting ([\w ]+):"#,
            in: SourceTree.sourceFiles(under: "System/Configuration")
        )
        return settings.map { setting in
            let words = setting.split(separator: " ").last!.split(separator: "_")
            return words[0]
                + words.dropFirst().map { $0.prefix(1).uppercased() + $0.dropFirst() }
                .joined()
        }
    }

    /// The check compares names, so it cannot detect an unread field with a common name.
    @Test("Swift code reads every setting")
    func readers() throws {
        let code = try SourceTree.sourceFiles(under: ".").filter { $0.hasSuffix(".swift") }
            .map(SourceTree.read).flatMap(\.lines)
            .filter { !$0.containsBytes(of: "//") || !$0.drop { $0 == " " }.hasPrefix("//") }
            .joined(separator: "\n")
        let fields = try fields()
        let unread = fields.filter { Self.count(ofWord: $0, in: code, limit: 1) == 0 }
        #expect(fields.contains("jsonDepth") && unread.isEmpty, "\(unread)")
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
