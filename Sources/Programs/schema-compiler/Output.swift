/// Generated Swift code, in which the compiler reports errors at the lines of the schemas.
struct Output {
    private(set) var text = ""

    mutating func add(_ code: String) { text += code + "\n" }

    /// Adds code that stems from a line of a schema.
    mutating func add(_ code: String, from line: Line) {
        add("#sourceLocation(file: \"\(line.file)\", line: \(line.number))")
        add(code + "\n#sourceLocation()")
    }

    /// Adds a declaration with the comment of its line.
    mutating func declare(_ code: String, from line: Line) {
        for comment in line.comment { add(String(comment)) }
        add(code, from: line)
    }

    /// Adds code that only the test build compiles if `level` is `test`.
    mutating func add(since level: Level?, _ body: (inout Output) throws -> Void) rethrows {
        if level == .test { add("#if TEST_FEATURE_LEVEL") }
        try body(&self)
        if level == .test { add("#endif") }
    }
}

extension [Substring] {
    /// The lines as a Swift string, in which a backslash has its usual meaning.
    var literal: String { "\"\"\"\n" + joined(separator: "\n") + "\n\"\"\"" }
}

extension String {
    /// The name with a lowercase first word: `scimUserSet` for `SCIMUserSet`.
    var lowerCamelCase: String {
        let capitals = prefix(while: \.isUppercase).count
        let length = capitals == count ? count : Swift.max(1, capitals - 1)
        return prefix(length).lowercased() + dropFirst(length)
    }

    /// The words of a command or a key as one name: `userResetPassword` for `user.reset-password`.
    var camelCase: String {
        let words = split { "._-".contains($0) }
        return words[0] + words.dropFirst().map { String($0).upperCamelCase }.joined()
    }

    var upperCamelCase: String { prefix(1).uppercased() + dropFirst() }
}
