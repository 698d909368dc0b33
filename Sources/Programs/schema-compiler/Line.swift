import Foundation

/// A mistake in a schema, in the form in which compilers and editors show errors.
struct SchemaError: Error, CustomStringConvertible {
    let description: String
}

/// A line of a schema, with its comment and the lines that are indented below it.
struct Line {
    let file: String
    let number: Int
    let content: Substring
    /// The `///` lines above this line, including their slashes.
    let comment: [Substring]
    /// The `>` lines below this line, without their marks.
    private(set) var text: [Substring] = []
    private(set) var children: [Line] = []

    /// The module that contains the schema, given the path `…/Sources/GROUP/MODULE/…`.
    var module: String {
        String(file.components(separatedBy: "/Sources/").last!.split(separator: "/")[1])
    }

    /// The name of the schema's file without its extension, which is the name of its feature.
    var feature: String { String(file.split(separator: "/").last!.dropLast(".schema".count)) }

    func error(_ message: String) -> SchemaError {
        SchemaError(description: "\(file):\(number): error: \(message)")
    }

    /// Returns the top-level lines of a schema.
    static func parse(file: String) throws -> [Line] {
        let lines = try String(contentsOfFile: file, encoding: .utf8)
            .split(separator: "\n", omittingEmptySubsequences: false)
        var (root, next) = (Line(file: file, number: 1, content: "", comment: []), 0)
        try root.readChildren(from: lines, at: &next, indent: 0)
        return root.children
    }

    private mutating func readChildren(
        from lines: [Substring],
        at next: inout Int,
        indent: Int
    ) throws {
        var comment: [Substring] = []
        while next < lines.count {
            var content = lines[next].drop { $0 == " " }
            let depth = lines[next].utf8.count - content.utf8.count
            if !content.isEmpty, depth <= indent - 4 { return }
            next += 1
            let number = next
            while content.hasSuffix("\\"), !content.hasPrefix(">"), next < lines.count {
                content = content.dropLast() + lines[next].drop { $0 == " " }
                next += 1
            }
            var child = Line(file: file, number: number, content: content, comment: comment)
            if content.hasPrefix("///") {
                comment.append(content)
            } else if content.isEmpty || content.hasPrefix("//") {
                continue
            } else if depth != indent || content.hasPrefix("\t") {
                throw child.error("indent this line by \(indent) spaces")
            } else if content.hasPrefix(">") {
                text.append(content.dropFirst(2))
            } else {
                try child.readChildren(from: lines, at: &next, indent: indent + 4)
                children.append(child)
                comment = []
            }
        }
    }
}

/// A reader of the words of one line.
struct Words {
    let line: Line
    private var rest: Substring

    init(_ line: Line, _ part: Substring? = nil) {
        (self.line, rest) = (line, part ?? line.content)
    }

    var isAtEnd: Bool { rest.allSatisfy { $0 == " " } }

    private static func isInName(_ character: Character) -> Bool {
        character.isLetter || character.isNumber || "_.-`".contains(character)
    }

    /// Skips a word or a symbol, and returns whether it was there.
    mutating func skip(_ word: String) -> Bool {
        let start = rest.drop { $0 == " " }
        guard start.hasPrefix(word) else { return false }
        let after = start.dropFirst(word.count)
        if word.last!.isLetter, let next = after.first, Self.isInName(next) || next == ":" {
            return false
        }
        rest = after
        return true
    }

    mutating func expect(_ word: String) throws {
        guard skip(word) else { throw expected("`\(word)`") }
    }

    func expectEnd() throws {
        guard isAtEnd else { throw expected("the end of the line") }
    }

    func expected(_ what: String) -> SchemaError {
        let found = isAtEnd ? "the end of the line" : "`\(rest.drop { $0 == " " })`"
        return line.error("expected \(what), but found \(found)")
    }

    mutating func name(_ what: String = "a name") throws -> String {
        let start = rest.drop { $0 == " " }
        let name = start.prefix(while: Self.isInName)
        guard !name.isEmpty else { throw expected(what) }
        rest = start[name.endIndex...]
        return String(name)
    }

    /// Reads a decimal or hexadecimal number from 0 to 255.
    mutating func byte(_ what: String) throws -> UInt8 {
        let (error, text) = (expected("\(what) from 0 to 255"), try name(what))
        guard let byte = text.hasPrefix("0x") ? UInt8(text.dropFirst(2), radix: 16) : UInt8(text)
        else { throw error }
        return byte
    }

    /// Reads Swift code up to the end of the line, or up to one of `stops` outside of brackets and
    /// strings.
    mutating func code(until stops: String...) -> String {
        var (end, depth, isInString) = (rest.startIndex, 0, false)
        while end < rest.endIndex {
            if depth == 0, !isInString, stops.contains(where: rest[end...].hasPrefix) { break }
            switch rest[end] {
            case "\"": isInString.toggle()
            case "(", "[", "{": depth += isInString ? 0 : 1
            case ")", "]", "}": depth -= isInString ? 0 : 1
            default: break
            }
            end = rest.index(after: end)
        }
        defer { rest = rest[end...] }
        return rest[..<end].trimmingCharacters(in: .whitespaces)
    }

    /// Reads the items of `(a, b)`. Without a parenthesis, there are none.
    mutating func parenthesized() throws -> [String] {
        guard skip("("), !skip(")") else { return [] }
        var items: [String] = []
        repeat { items.append(code(until: ",", ")")) } while skip(",")
        try expect(")")
        return items
    }
}
