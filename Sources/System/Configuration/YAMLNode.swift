import CLibYAML

/// A value in a YAML document, with its line number. Scalars stay text, and tags are ignored,
/// because each setting defines its own type.
package struct YAMLNode {
    fileprivate enum Content {
        case scalar(String, isPlain: Bool)
        case sequence([YAMLNode])
        case mapping([(key: YAMLNode, value: YAMLNode)])
    }

    fileprivate let content: Content
    /// The line on which the value starts, counted from 1.
    let line: Int
    /// The number of levels of sequences and mappings in this value.
    fileprivate let height: Int
    /// The number of nodes plus the number of bytes of text, with all aliases expanded.
    fileprivate let size: Int

    package var string: String? {
        if case .scalar(let text, _) = content { text } else { nil }
    }

    package var sequence: [YAMLNode]? {
        if case .sequence(let items) = content { items } else { nil }
    }

    package var mapping: [(key: YAMLNode, value: YAMLNode)]? {
        if case .mapping(let pairs) = content { pairs } else { nil }
    }

    package var isNull: Bool {
        guard case .scalar(let text, isPlain: true) = content else { return false }
        return ["", "~", "null", "Null", "NULL"].contains(text)
    }

    /// The value of an unquoted `true` or `false`, or nil for any other node.
    package var bool: Bool? {
        guard case .scalar(let text, isPlain: true) = content else { return nil }
        return Bool(text.lowercased())
    }

    /// The value as JSON, which is also valid YAML.
    var json: String {
        switch content {
        case .scalar(let text, let isPlain):
            guard isPlain else { return quoted(text) }
            if isNull { return "null" }
            if let bool { return "\(bool)" }
            if let number = Int(text) { return "\(number)" }
            if let number = Double(text), number.isFinite { return "\(number)" }
            return quoted(text)
        case .sequence(let items): return "[\(items.map(\.json).joined(separator: ", "))]"
        case .mapping(let pairs):
            let members = pairs.map { "\(quoted($0.key.string ?? "")): \($0.value.json)" }
            return "{\(members.joined(separator: ", "))}"
        }
    }

    /// Parses one YAML document. Returns nil if `text` contains only comments and white space.
    ///
    /// - Throws: The first syntax error, duplicate key or exceeded limit.
    package static func parse(_ text: String) throws(YAMLProblem) -> YAMLNode? {
        guard let parser = WYAML_open(text, text.utf8.count) else {
            throw YAMLProblem(line: 1, message: "cannot parse the YAML: out of memory")
        }
        defer { WYAML_close(parser) }
        var reader = YAMLReader(parser: parser)
        guard let root = try reader.nextNode(depth: 0) else { return nil }
        if let second = try reader.nextNode(depth: 0) {
            throw .invalid("a second document begins here. Remove the `---`.", on: second.line)
        }
        return root
    }
}

/// An error in a YAML document. The message contains no values, because they can be secrets.
package struct YAMLProblem: Error {
    package let line: Int
    package let message: String

    fileprivate static func invalid(_ reason: String, on line: Int) -> YAMLProblem {
        YAMLProblem(line: line, message: "invalid YAML: \(reason)")
    }
}

/// A builder that turns the events of libyaml's parser into nodes.
private struct YAMLReader {
    /// The limit on nesting, which bounds the recursion here and in the code that reads the nodes.
    static let maximumDepth = 32
    /// The limit on the total `size` of all aliases. Nested aliases grow exponentially.
    static let maximumAliasSize = 1 << 20

    let parser: OpaquePointer
    var anchors: [String: YAMLNode] = [:]
    var aliasSize = 0

    /// Returns the next node, or nil at the end of the enclosing collection or of the input.
    ///
    /// - Parameter depth: The number of collections that enclose the node.
    mutating func nextNode(depth: Int) throws(YAMLProblem) -> YAMLNode? {
        let event = WYAML_next(parser)
        let bytes = UnsafeBufferPointer(start: event.text, count: event.length)
        let text = String(decoding: bytes, as: UTF8.self)
        let anchor = event.anchor.map { String(cString: $0) }
        let node: YAMLNode
        switch event.kind {
        case WYAML_END: return nil
        case WYAML_ALIAS: return try resolve(anchor ?? "", on: event.line, depth: depth)
        case WYAML_SCALAR:
            let content = YAMLNode.Content.scalar(text, isPlain: event.isPlain)
            node = YAMLNode(content: content, line: event.line, height: 0, size: 1 + bytes.count)
        case WYAML_SEQUENCE_START, WYAML_MAPPING_START:
            try checkDepth(depth + 1, on: event.line)
            var children: [YAMLNode] = []
            while let child = try nextNode(depth: depth + 1) { children.append(child) }
            node = YAMLNode(
                content: event.kind == WYAML_MAPPING_START
                    ? try mapping(of: children) : .sequence(children),
                line: event.line,
                height: 1 + children.reduce(0) { max($0, $1.height) },
                size: children.reduce(1) { $0 + $1.size }
            )
        default: throw .invalid(text, on: event.line)
        }
        // An anchor is defined only after its node is complete, so a node cannot contain itself.
        if let anchor { anchors[anchor] = node }
        return node
    }

    private mutating func resolve(
        _ anchor: String,
        on line: Int,
        depth: Int
    ) throws(YAMLProblem) -> YAMLNode {
        guard let node = anchors[anchor] else {
            throw .invalid("undefined alias. Put a value that begins with * in quotes.", on: line)
        }
        try checkDepth(depth + node.height, on: line)
        aliasSize += node.size
        guard aliasSize <= Self.maximumAliasSize else {
            throw .invalid("the aliases expand to more than 1 MiB", on: line)
        }
        return node
    }

    private func checkDepth(_ depth: Int, on line: Int) throws(YAMLProblem) {
        guard depth > Self.maximumDepth else { return }
        throw .invalid("values are nested more than \(Self.maximumDepth) levels deep", on: line)
    }

    /// Pairs alternating keys and values, and rejects duplicate keys.
    private func mapping(of children: [YAMLNode]) throws(YAMLProblem) -> YAMLNode.Content {
        let pairs = stride(from: 1, to: children.count, by: 2).map {
            (key: children[$0 - 1], value: children[$0])
        }
        var seen: Set<String> = []
        let duplicates = pairs.map(\.key).filter { key in
            key.string.map { !seen.insert($0).inserted } ?? false
        }
        guard let first = duplicates.first else { return .mapping(pairs) }
        let names = Set(duplicates.compactMap(\.string)).sorted().joined(separator: ", ")
        throw YAMLProblem(line: first.line, message: "duplicate keys in a mapping: \(names)")
    }
}
