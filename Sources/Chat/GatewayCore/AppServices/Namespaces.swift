import CRE2
import MatrixModel
package import Primitives

/// The user IDs, room aliases or room IDs in which an application service is interested.
package struct Namespaces: Sendable {
    /// A regular expression that is anchored at the start of an ID only, as in Synapse.
    package struct Entry: Sendable {
        package let regex: String
        /// Whether only the service may create the matching users or aliases.
        package let isExclusive: Bool
        fileprivate let expression: Expression
    }

    private static let entriesMax = 32
    private static let regexBytesMax = 1_024

    package let entries: [Entry]

    package func matches(_ id: some ByteStringRepresentable) -> Bool {
        entries.contains { $0.expression.matchesStart(of: id.raw) }
    }

    package func isExclusive(_ id: some ByteStringRepresentable) -> Bool {
        entries.contains { $0.isExclusive && $0.expression.matchesStart(of: id.raw) }
    }

    /// Returns whether this list can give access that `old` does not. Patterns are compared as text.
    func exceeds(_ old: Namespaces) -> Bool {
        func contains(_ entry: Entry, in list: [Entry]) -> Bool {
            list.contains {
                $0.isExclusive == entry.isExclusive && $0.regex.sameBytes(as: entry.regex)
            }
        }
        // An exclusive pattern also limits the shared patterns that it overlaps.
        return entries.contains { !contains($0, in: old.entries) }
            || entries.contains { !$0.isExclusive }
                && old.entries.contains { $0.isExclusive && !contains($0, in: entries) }
    }

    /// Returns whether both lists contain the same exclusive pattern.
    package func sharesExclusivePattern(with other: Namespaces) -> Bool {
        entries.contains { own in
            own.isExclusive
                && other.entries.contains { $0.isExclusive && $0.regex.sameBytes(as: own.regex) }
        }
    }

    /// Parses and compiles the list `namespaces.NAME` of a registration file.
    init(_ name: String, in file: JSONValue) throws(MatrixError) {
        let value = file["namespaces"]?[name] ?? .null
        guard let list = value == .null ? [] : value.elements, list.count <= Self.entriesMax else {
            throw .registration(
                "namespaces.\(name)",
                "a list of at most \(Self.entriesMax) entries"
            )
        }
        var entries: [Entry] = []
        for item in list {
            guard let regex = item["regex"]?.string, regex.utf8.count <= Self.regexBytesMax,
                let expression = Expression(regex)
            else {
                throw .registration(
                    "namespaces.\(name)[\(entries.count)].regex",
                    "a regular expression in RE2 syntax of at most \(Self.regexBytesMax) bytes"
                )
            }
            guard let isExclusive = item["exclusive"]?.bool else {
                throw .registration(
                    "namespaces.\(name)[\(entries.count)].exclusive",
                    "true or false"
                )
            }
            entries.append(Entry(regex: regex, isExclusive: isExclusive, expression: expression))
        }
        self.entries = entries
    }

    var json: JSONValue {
        .array(entries.map { ["regex": .string($0.regex), "exclusive": .bool($0.isExclusive)] })
    }
}

/// A compiled regular expression. RE2 permits concurrent matches.
private final class Expression: @unchecked Sendable {
    private let compiled: OpaquePointer

    init?(_ pattern: String) {
        guard let compiled = WRE2_compile(pattern, pattern.utf8.count) else { return nil }
        self.compiled = compiled
    }

    deinit { WRE2_free(compiled) }

    func matchesStart(of text: String) -> Bool {
        WRE2_matches_start(compiled, text, text.utf8.count)
    }
}
