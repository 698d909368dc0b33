import Foundation
import Localization

/// The English texts that the source code passes to `t(…)` and `Text(…)`.
struct SourceTexts {
    /// The plural of each text, or an empty string if the text has no plural.
    private(set) var plurals: [Catalogue.Key: String] = [:]
    /// The start of each call whose text is not a string literal, and so cannot be extracted.
    private(set) var otherCalls: [String] = []

    /// Extracts the texts of `Localization` and of every module that imports it.
    static func inCheckout() throws -> SourceTexts {
        let sources = URL(fileURLWithPath: #filePath).deletingLastPathComponent()
            .appendingPathComponent("../../../Sources").standardized
        let paths = try FileManager.default.subpathsOfDirectory(atPath: sources.path)
            .filter { $0.hasSuffix(".swift") || $0.hasSuffix(".schema") }
        var texts = SourceTexts()
        let modules = Dictionary(grouping: paths) { Array($0.split(separator: "/").prefix(2)) }
        for (module, paths) in modules {
            let files = try paths.map { try Data(contentsOf: sources.appendingPathComponent($0)) }
            let marker = Data("import Localization\n".utf8)
            if module.last == "Localization"
                || files.contains(where: { $0.range(of: marker) != nil })
            {
                for file in files { texts.add(Array(file)) }
            }
        }
        return texts
    }

    /// Adds the texts of one Swift file or schema.
    mutating func add(_ source: [UInt8]) {
        let code = Array(
            source.split(separator: UInt8(ascii: "\n"))
                .filter { !$0.drop { $0 == UInt8(ascii: " ") }.starts(with: "//".utf8) }
                .joined(separator: " ".utf8)
        )
        for open in code.indices where code[open] == UInt8(ascii: "(") {
            let start = code[..<open].lastIndex { !Self.isIdentifier($0) }.map { $0 + 1 } ?? 0
            guard ["t", "Text"].contains(String(decoding: code[start..<open], as: UTF8.self))
            else { continue }
            var rest = code[(open + 1)...]
            if let id = Self.literal(&rest) {
                let plural = Self.literal(labelled: "plural:", &rest)
                let key = Catalogue.Key(id, context: Self.literal(labelled: "context:", &rest))
                if plural != nil || Self.skip(")", &rest) {
                    plurals[key] = plural ?? plurals[key] ?? ""
                    continue
                }
            } else if ["_ ", "english, context:", "singular, plural:"].contains(where: {
                Self.skip($0, &rest)
            }) {
                // These are the declarations of `t`, and the calls that forward their arguments.
                continue
            }
            otherCalls.append(String(decoding: code[start...].prefix(60), as: UTF8.self))
        }
    }

    private static func isIdentifier(_ byte: UInt8) -> Bool {
        let character = Character(Unicode.Scalar(byte))
        return character.isLetter || character.isNumber || character == "_"
    }

    private static func skip(_ text: String, _ rest: inout ArraySlice<UInt8>) -> Bool {
        let start = rest.drop { $0 == UInt8(ascii: " ") }
        guard start.starts(with: text.utf8) else { return false }
        rest = start.dropFirst(text.utf8.count)
        return true
    }

    private static func literal(labelled label: String, _ rest: inout ArraySlice<UInt8>) -> String?
    {
        var argument = rest
        guard skip(",", &argument), skip(label, &argument), let text = literal(&argument)
        else { return nil }
        rest = argument
        return text
    }

    /// Reads a single-line string literal, and replaces its interpolations with placeholders.
    private static func literal(_ rest: inout ArraySlice<UInt8>) -> String? {
        guard skip("\"", &rest) else { return nil }
        var text: [UInt8] = []
        var placeholders = 0
        while let byte = rest.popFirst(), byte != UInt8(ascii: "\"") {
            guard byte == UInt8(ascii: "\\"), let escaped = rest.popFirst() else {
                text.append(byte)
                continue
            }
            guard escaped == UInt8(ascii: "(") else {
                text.append(escaped == UInt8(ascii: "n") ? UInt8(ascii: "\n") : escaped)
                continue
            }
            var depth = 1
            while depth > 0, !rest.isEmpty {
                if literal(&rest) != nil { continue }
                let next = rest.removeFirst()
                if next == UInt8(ascii: "(") { depth += 1 }
                if next == UInt8(ascii: ")") { depth -= 1 }
            }
            text += "{\(placeholders)}".utf8
            placeholders += 1
        }
        return String(decoding: text, as: UTF8.self)
    }
}
