/// A section of the configuration file, `section KEY: Type`, or an entry of a list, `entry KEY: Type`.
struct Section {
    /// The type of the field that each parser of `Setting` in `Configuration` fills.
    private static let types = [
        "integer": "Int", "optionalInteger": "Int?", "bytes": "Int", "optionalBytes": "Int?",
        "number": "Double", "flag": "Bool", "text": "String", "optionalText": "String?",
        "secret": "Secret?", "texts": "[String]", "ranges": "[IPNetwork]",
    ]

    let line: Line
    let key: String
    let type: String
    let isListEntry: Bool
    private var fields: [Field] = []
    /// The expression for each setting or each list of settings, in the order of the file.
    private var entries: [(code: String, line: Line)] = []

    init(_ words: inout Words, isListEntry: Bool) throws {
        (line, key, self.isListEntry) = (words.line, try words.name(), isListEntry)
        try words.expect(":")
        type = try words.name("the name of a type")
        try words.expectEnd()
        for child in line.children {
            var words = Words(child)
            if words.skip("setting") {
                try readSetting(&words)
            } else if words.skip("include") {
                entries.append(("all += \(words.code())", child))
            } else {
                fields.append(try Field(&words))
            }
        }
    }

    /// Reads `key as field: parser<Type>(arguments) = default`.
    private mutating func readSetting(_ words: inout Words) throws {
        let (line, key) = (words.line, try words.name("a key"))
        let name = words.skip("as") ? try words.name() : key.camelCase
        try words.expect(":")
        let parser = try words.name("a parser")
        var type = Self.types[parser]
        if words.skip("<") {
            type = "\(try FieldType(&words))"
            try words.expect(">")
        }
        guard let type else { throw line.error("name the type of the value: `\(parser)<Type>`") }
        guard !line.text.isEmpty else { throw line.error("describe \(key) in lines with `>`") }
        let arguments = try words.parenthesized()
        let value = words.skip("=") ? words.code(until: ";") : nil
        let level = try Options(&words, allowed: ["since"]).level
        fields.append(Field(line: line, name: name, type: .named(type), defaultValue: value))
        // The parsers take their unlabelled arguments before the description.
        let plain = arguments.prefix { !$0.prefix { $0 != " " }.hasSuffix(":") }
        let place =
            isListEntry
            ? "\"\(key)\", \\.\(name)" : "\"\(self.key).\(key)\", \\.\(self.key.camelCase).\(name)"
        let list = [place] + plain + [line.text.literal] + arguments[plain.count...]
        let suffix = level.map { ".since(\($0.code))" } ?? ""
        entries.append(("all.append(.\(parser)(\(list.joined(separator: ", ")))\(suffix))", line))
    }

    func generateType(into code: inout Output) {
        code.declare("package struct \(type): Sendable, Equatable {", from: line)
        for field in fields { code.declare(field.declaration, from: field.line) }
        code.add("package init() {} }", from: line)
    }

    func generateSchema(into code: inout Output) {
        let list = "[Setting<Configuration\(isListEntry ? ".\(type)" : "")>]"
        code.add("static var \(key.camelCase)Settings: \(list) { var all: \(list) = []")
        for entry in entries { code.add(entry.code, from: entry.line) }
        code.add("return all }")
        guard !isListEntry else { return }
        code.add(
            "static let \(key.camelCase) = Section(name: \"\(key)\", "
                + "documentation: \(line.text.literal), settings: \(key.camelCase)Settings)",
            from: line
        )
    }
}
