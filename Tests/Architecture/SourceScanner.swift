/// A minimal Swift scanner for the boundary tests. It returns source lines without comments and
/// string contents.
enum SourceScanner {
    /// Words that are forbidden in pure code.
    static let refusedInPureCode = [
        "await", "Task", "TaskGroup", "ContinuousClock", "SuspendingClock", "Foundation",
        "FoundationEssentials", "Dispatch", "DispatchQueue", "Thread", "clock_gettime",
        "SystemRandomNumberGenerator",
    ]
    static let refusedCallsInPureCode = ["print", "debugPrint", "dump", "sleep", "usleep"]

    private static let newline = UInt8(ascii: "\n")
    private static let quote = UInt8(ascii: "\"")
    private static let backslash = UInt8(ascii: "\\")
    private static let hash = UInt8(ascii: "#")
    private static let slash = UInt8(ascii: "/")
    private static let star = UInt8(ascii: "*")

    /// Returns the lines of a file with comments and string contents removed and line breaks kept.
    /// Code inside `\( )` is removed with the enclosing string.
    static func codeLines(_ source: String) -> [String] {
        var code: [UInt8] = []
        let bytes = Array(source.utf8)
        var index = 0
        while index < bytes.count {
            let start = index
            index = source.byteOffset(ofAny: "/\"#", from: index)
            code += bytes[start..<index]
            guard index < bytes.count else { break }
            let next = index + 1 < bytes.count ? bytes[index + 1] : 0
            if bytes[index] == slash, next == slash {
                index = source.byteOffset(ofAny: "\n", from: index)
            } else if bytes[index] == slash, next == star {
                index = skipComment(bytes, from: index, into: &code)
            } else if opensText(bytes, index) {
                index = skipText(bytes, from: index, into: &code)
            } else {
                code.append(bytes[index])
                index += 1
            }
        }
        return String(decoding: code, as: UTF8.self).lines
    }

    /// Returns the modules that a file imports, with their 1-based line numbers.
    static func imports(_ lines: [String]) -> [(line: Int, module: String)] {
        let access: Set<Substring> = ["public", "package", "internal", "fileprivate", "private"]
        var result: [(line: Int, module: String)] = []
        for (number, line) in lines.enumerated() where line.containsBytes(of: "import") {
            var words = line.split(whereSeparator: \.isWhitespace)
            while let word = words.first, word.hasPrefix("@") || access.contains(word) {
                words.removeFirst()
            }
            guard words.first == "import", words.count > 1 else { continue }
            let kinds: Set<Substring> = [
                "struct", "class", "enum", "protocol", "func", "var", "let", "typealias",
            ]
            let name = kinds.contains(words[1]) && words.count > 2 ? words[2] : words[1]
            result.append((number + 1, String(name.prefix { $0 != "." && $0 != ";" })))
        }
        return result
    }

    /// Returns each use of a word that is forbidden in pure code, with its line number.
    static func refusedWords(_ lines: [String]) -> [(line: Int, word: String)] {
        var result: [(line: Int, word: String)] = []
        let code = lines.joined(separator: "\n")
        let words = refusedInPureCode.filter(code.containsBytes)
        let calls = refusedCallsInPureCode.filter(code.containsBytes)
        for (number, line) in lines.enumerated() {
            for word in words where containsWord(word, in: line, followedBy: nil) {
                result.append((number + 1, word))
            }
            for call in calls where containsWord(call, in: line, followedBy: "(") {
                result.append((number + 1, call + "("))
            }
            if line.containsBytes(of: ".random(") || line.containsBytes(of: ".randomElement(")
                || line.containsBytes(of: ".shuffled()")
            {
                result.append((number + 1, ".random("))
            }
        }
        return result
    }

    private static func containsWord(
        _ word: String,
        in line: String,
        followedBy suffix: Character?
    ) -> Bool {
        guard line.containsBytes(of: word) else { return false }
        var rest = line[...]
        while let range = rest.firstRange(of: word) {
            let before =
                range.lowerBound == line.startIndex
                ? nil : line[line.index(before: range.lowerBound)]
            let after = range.upperBound == line.endIndex ? nil : line[range.upperBound]
            let standsAlone =
                !(before.map { isWordPart($0) || $0 == "." } ?? false)
                && !(after.map(isWordPart) ?? false)
            if standsAlone, suffix == nil || after == suffix { return true }
            rest = rest[range.upperBound...]
        }
        return false
    }

    private static func isWordPart(_ character: Character) -> Bool {
        character.isLetter || character.isNumber || character == "_"
    }

    private static func opensText(_ bytes: [UInt8], _ start: Int) -> Bool {
        var index = start
        while index < bytes.count, bytes[index] == hash { index += 1 }
        return index < bytes.count && bytes[index] == quote
    }

    private static func skipComment(
        _ bytes: [UInt8],
        from start: Int,
        into code: inout [UInt8]
    ) -> Int {
        var index = start
        var depth = 0
        repeat {
            if bytes[index] == slash, index + 1 < bytes.count, bytes[index + 1] == star {
                depth += 1
                index += 2
            } else if bytes[index] == star, index + 1 < bytes.count,
                bytes[index + 1] == slash
            {
                depth -= 1
                index += 2
            } else {
                if bytes[index] == newline { code.append(newline) }
                index += 1
            }
        } while depth > 0 && index < bytes.count
        return index
    }

    private static func skipText(
        _ bytes: [UInt8],
        from start: Int,
        into code: inout [UInt8]
    ) -> Int {
        var index = start
        var hashes = 0
        while bytes[index] == hash {
            hashes += 1
            index += 1
        }
        func quotes(at position: Int) -> Int {
            var count = 0
            while position + count < bytes.count, bytes[position + count] == quote {
                count += 1
            }
            return count
        }
        // Exactly two quotes are an empty string.
        let opening = quotes(at: index)
        let width = opening >= 3 ? 3 : 1
        if opening == 2 { return index + 2 + hashes }
        index += width
        code.append(quote)
        while index < bytes.count {
            let byte = bytes[index]
            if byte == backslash, hashes == 0 {
                index = skipEscape(bytes, from: index)
                continue
            }
            if byte == newline {
                code.append(newline)
                if width == 1 { return index + 1 }
            }
            let closes =
                quotes(at: index) >= width
                && (0..<hashes).allSatisfy {
                    let position = index + width + $0
                    return position < bytes.count && bytes[position] == hash
                }
            if closes {
                code.append(quote)
                return index + width + hashes
            }
            index += 1
        }
        return index
    }

    /// Returns the index after an escape such as `\x`, or after a whole `\( )` including nested
    /// strings and parentheses.
    private static func skipEscape(_ bytes: [UInt8], from start: Int) -> Int {
        guard start + 1 < bytes.count, bytes[start + 1] == UInt8(ascii: "(") else {
            return start + 2
        }
        var index = start + 2
        var depth = 1
        var ignored: [UInt8] = []
        while index < bytes.count, depth > 0 {
            switch bytes[index] {
            case UInt8(ascii: "("): depth += 1
            case UInt8(ascii: ")"): depth -= 1
            case quote:
                index = skipText(bytes, from: index, into: &ignored)
                continue
            default: break
            }
            index += 1
        }
        return index
    }
}
