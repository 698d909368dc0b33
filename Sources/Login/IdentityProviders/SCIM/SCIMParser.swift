import MatrixModel

/// An attribute path, such as `emails[type eq "work"].value`.
struct SCIMPath: Sendable {
    let attribute: SCIMAttribute
    var filter: SCIMFilter?
    var child: SCIMAttribute?

    /// Parses a path. Returns nil if the resource type has no such attribute.
    static func parse(_ text: String, for type: SCIMAttribute) throws(MatrixError) -> SCIMPath? {
        var parser = try SCIMParser(text, failingAs: .invalidPath)
        guard let path = try parser.path(in: type) else { return nil }
        try parser.finish()
        return path
    }
}

/// A recursive descent parser for SCIM filters and paths.
struct SCIMParser {
    private static let bytesMax = 4_096
    /// The maximum number of comparisons and groups, which also bounds the recursion.
    private static let termsMax = 32

    private var rest: ArraySlice<UInt8>
    private var termCount = 0
    private let errorType: MatrixError.SCIMType

    init(_ text: String, failingAs errorType: MatrixError.SCIMType) throws(MatrixError) {
        (rest, self.errorType) = (ArraySlice(text.utf8), errorType)
        guard rest.count <= Self.bytesMax else { throw expected("at most \(Self.bytesMax) bytes") }
    }

    func finish() throws(MatrixError) {
        guard rest.allSatisfy({ $0 == 0x20 }) else { throw expected("the end") }
    }

    mutating func filter(in parent: SCIMAttribute) throws(MatrixError) -> SCIMFilter {
        var left = try term(in: parent)
        while skip(word: "and") { left = .and(left, try term(in: parent)) }
        guard skip(word: "or") else { return left }
        return .or(left, try filter(in: parent))
    }

    /// Returns nil if `parent` has no such attribute.
    mutating func path(in parent: SCIMAttribute) throws(MatrixError) -> SCIMPath? {
        var name = word()[...]
        guard !name.isEmpty else { throw expected("an attribute") }
        if let colon = name.lastIndex(of: ":") {
            if let schema = parent.child(name) { return SCIMPath(attribute: schema) }
            if name[..<colon].contains(":"), let schema = parent.child(name[..<colon]) {
                return schema.child(name[colon...].dropFirst()).map {
                    SCIMPath(attribute: schema, child: $0)
                }
            }
            guard parent.urn.equalsIgnoringCase(name[..<colon]) else { return nil }
            name = name[colon...].dropFirst()
        }
        guard let attribute = parent.child(name.prefix { $0 != "." }) else { return nil }
        var path = SCIMPath(attribute: attribute)
        var suffix = name.drop { $0 != "." }
        if suffix.isEmpty, attribute.isMultiValued, skip("[") {
            path.filter = try filter(in: attribute)
            guard skip("]") else { throw expected("]") }
            if rest.first == UInt8(ascii: ".") { suffix = word()[...] }
        }
        guard !suffix.isEmpty else { return path }
        path.child = attribute.child(suffix.dropFirst())
        return path.child == nil ? nil : path
    }

    private mutating func term(in parent: SCIMAttribute) throws(MatrixError) -> SCIMFilter {
        termCount += 1
        guard termCount <= Self.termsMax else { throw expected("at most \(Self.termsMax) terms") }
        if skip(word: "not") { return .not(try term(in: parent)) }
        if skip("(") {
            let inner = try filter(in: parent)
            guard skip(")") else { throw expected(")") }
            return inner
        }
        guard let path = try path(in: parent) else { throw expected("an attribute of the schema") }
        guard let child = path.child else {
            if let filter = path.filter { return .within(path.attribute, filter) }
            return try comparison(of: path.attribute)
        }
        let test = try comparison(of: child)
        return .within(path.attribute, path.filter.map { .and($0, test) } ?? test)
    }

    private mutating func comparison(of attribute: SCIMAttribute) throws(MatrixError) -> SCIMFilter
    {
        if skip(word: "pr") { return .present(attribute) }
        if let value = attribute.child("value") {
            return .within(attribute, try comparison(of: value))
        }
        let name = word().lowercased()
        guard let comparison = SCIMFilter.Operator(rawValue: name == "ne" ? "eq" : name) else {
            throw expected("an operator")
        }
        let operand = try literal()
        var filter = SCIMFilter.compare(attribute, comparison, operand)
        switch (attribute.kind, comparison, operand) {
        case (_, .eq, .null): filter = .not(.present(attribute))
        case (.boolean, .eq, .bool), (.string, _, .string), (.dateTime, _, .string): break
        default: throw expected("an operator and a value for the type \(attribute.kind.rawValue)")
        }
        return name == "ne" ? .not(filter) : filter
    }

    private mutating func literal() throws(MatrixError) -> JSONValue {
        var text: [UInt8]
        if skip("\"") {
            text = [UInt8(ascii: "\"")]
            while let byte = rest.popFirst() {
                text.append(byte)
                if byte == UInt8(ascii: "\"") { break }
                if byte == UInt8(ascii: "\\"), let next = rest.popFirst() { text.append(next) }
            }
        } else {
            text = Array(word().lowercased().utf8)
        }
        do { return try JSONValue(parsing: text, limits: JSONLimits()) } catch {
            throw expected("a value")
        }
    }

    private mutating func word() -> String {
        rest = rest.drop { $0 == 0x20 }
        let bytes = rest.prefix { $0 < 0x80 && !" ()[]\"".utf8.contains($0) }
        rest.removeFirst(bytes.count)
        return String(decoding: bytes, as: UTF8.self)
    }

    private mutating func skip(word wanted: String) -> Bool {
        let start = rest
        if word().equalsIgnoringCase(wanted) { return true }
        rest = start
        return false
    }

    private mutating func skip(_ symbol: Unicode.Scalar) -> Bool {
        rest = rest.drop { $0 == 0x20 }
        guard rest.first == UInt8(ascii: symbol) else { return false }
        rest.removeFirst()
        return true
    }

    private func expected(_ what: String) -> MatrixError {
        .scim(
            errorType,
            "Cannot parse the filter or path at byte \(rest.startIndex): expected \(what)."
        )
    }
}
