/// A trie of path segments that maps a method and a path to a value.
///
/// Each segment of a template is a literal, `{name}` or `{name...}`. `{name}` matches one segment,
/// which may be empty only at the end of the path. `{name...}` must be last and matches the rest of
/// the path.
///
/// Literals take precedence over parameters and also match their percent-encoded form. A trailing
/// slash is a separate segment, because some Matrix paths differ only in it.
package struct Router<Value: Sendable>: Sendable {
    private struct Entry: Sendable {
        let value: Value
        let template: String
        let names: [String]
    }

    private struct Node: Sendable {
        /// The children for literal segments, sorted by length and then by bytes.
        var literals: [(segment: [UInt8], node: Int)] = []
        var place: Int?
        var rest: Int?
        var entries: [(method: HTTPMethod, entry: Int)] = []
    }

    private var nodes = [Node()]
    private var entries: [Entry] = []

    package init() {}

    /// The number of routes.
    package var count: Int { entries.count }

    /// Adds a route.
    ///
    /// - Precondition: No route with the same method and path pattern exists.
    package mutating func add(_ method: HTTPMethod, _ template: String, _ value: Value) {
        precondition(template.hasPrefix("/"), "the route does not start with a slash: \(template)")
        var node = 0
        var names: [String] = []
        let segments = template.utf8.dropFirst().split(
            separator: 0x2f,
            omittingEmptySubsequences: false
        )
        for (index, segment) in segments.enumerated() {
            if segment.first == 0x7b, segment.last == 0x7d {
                var name = String(Substring(segment.dropFirst().dropLast()))
                let isRest = name.hasSuffix("...")
                precondition(
                    !isRest || index == segments.count - 1,
                    "the wildcard is not the route's last segment"
                )
                if isRest { name.removeLast(3) }
                names.append(name)
                node = isRest ? restNode(of: node) : parameterNode(of: node)
            } else {
                node = literalNode(of: node, segment: Array(segment))
            }
        }
        precondition(
            !nodes[node].entries.contains { $0.method == method },
            "two routes for \(method.name) \(template)"
        )
        nodes[node].entries.append((method, entries.count))
        entries.append(Entry(value: value, template: template, names: names))
    }

    /// Finds the route for a percent-encoded path without a query.
    package func match(_ method: HTTPMethod, _ path: ArraySlice<UInt8>) -> RouteMatch<Value> {
        guard path.first == 0x2f else { return .unknown }
        var walk = Walk(path: path, method: method)
        guard let found = find(&walk, node: 0, from: path.startIndex + 1) else {
            return walk.allowed.isEmpty ? .unknown : .wrongMethod(allowed: walk.allowed)
        }
        let entry = entries[found]
        guard !entry.names.isEmpty else {
            return .found(entry.value, template: entry.template, PathParameters())
        }
        var values: [String] = []
        values.reserveCapacity(entry.names.count)
        for capture in walk.captures {
            guard let value = PercentCoding.decode(path[capture]) else { return .undecodable }
            values.append(value)
        }
        let parameters = PathParameters(names: entry.names, values: values)
        return .found(entry.value, template: entry.template, parameters)
    }

    private struct Walk {
        let path: ArraySlice<UInt8>
        let method: HTTPMethod
        var captures: [Range<Int>] = []
        var allowed: [HTTPMethod] = []
    }

    /// Returns the index of the matching entry, searching depth first with literals before
    /// parameters. The depth of the trie bounds the recursion, however many segments the path has.
    private func find(_ walk: inout Walk, node: Int, from start: Int) -> Int? {
        let end = walk.path[start...].firstIndex(of: 0x2f) ?? walk.path.endIndex
        let isLast = end == walk.path.endIndex
        if let next = literal(nodes[node], walk.path[start..<end]) {
            let found = isLast ? entry(&walk, of: next) : find(&walk, node: next, from: end + 1)
            if let found { return found }
        }
        if let next = nodes[node].place, isLast || start < end {
            walk.captures.append(start..<end)
            let found = isLast ? entry(&walk, of: next) : find(&walk, node: next, from: end + 1)
            if let found { return found }
            walk.captures.removeLast()
        }
        if let next = nodes[node].rest {
            walk.captures.append(start..<walk.path.endIndex)
            if let found = entry(&walk, of: next) { return found }
            walk.captures.removeLast()
        }
        return nil
    }

    private func entry(_ walk: inout Walk, of node: Int) -> Int? {
        let candidates = nodes[node].entries
        if let match = candidates.first(where: { $0.method == walk.method }) { return match.entry }
        // HEAD is GET without the body (RFC 9110 §9.3.2).
        if walk.method == .head, let match = candidates.first(where: { $0.method == .get }) {
            return match.entry
        }
        for candidate in candidates where !walk.allowed.contains(candidate.method) {
            walk.allowed.append(candidate.method)
        }
        return nil
    }

    private func literal(_ node: Node, _ segment: ArraySlice<UInt8>) -> Int? {
        guard !node.literals.isEmpty else { return nil }
        if segment.contains(0x25) {
            guard let decoded = PercentCoding.decodeBytes(segment, plusIsSpace: false) else {
                return nil
            }
            return Self.search(node.literals, decoded[...])
        }
        return Self.search(node.literals, segment)
    }

    private static func search(
        _ literals: [(segment: [UInt8], node: Int)],
        _ segment: ArraySlice<UInt8>
    ) -> Int? {
        var low = 0
        var high = literals.count
        while low < high {
            let middle = (low + high) / 2
            let order = compare(literals[middle].segment[...], segment)
            if order == 0 { return literals[middle].node }
            if order < 0 { low = middle + 1 } else { high = middle }
        }
        return nil
    }

    /// Orders segments by length and then by bytes. The binary search works with any total order.
    private static func compare(_ left: ArraySlice<UInt8>, _ right: ArraySlice<UInt8>) -> Int {
        if left.count != right.count { return left.count - right.count }
        for (a, b) in zip(left, right) where a != b { return Int(a) - Int(b) }
        return 0
    }

    private mutating func literalNode(of node: Int, segment: [UInt8]) -> Int {
        if let known = Self.search(nodes[node].literals, segment[...]) { return known }
        let place = nodes[node].literals.firstIndex {
            Self.compare($0.segment[...], segment[...]) > 0
        }
        nodes[node].literals.insert(
            (segment, nodes.count),
            at: place ?? nodes[node].literals.endIndex
        )
        nodes.append(Node())
        return nodes.count - 1
    }

    private mutating func parameterNode(of node: Int) -> Int {
        if let known = nodes[node].place { return known }
        nodes[node].place = nodes.count
        nodes.append(Node())
        return nodes.count - 1
    }

    private mutating func restNode(of node: Int) -> Int {
        if let known = nodes[node].rest { return known }
        nodes[node].rest = nodes.count
        nodes.append(Node())
        return nodes.count - 1
    }
}

/// The result of a route lookup.
package enum RouteMatch<Value: Sendable>: Sendable {
    case found(Value, template: String, PathParameters)
    /// The path exists but supports only the listed methods.
    case wrongMethod(allowed: [HTTPMethod])
    /// The route exists, but a path parameter is not percent-encoded UTF-8.
    case undecodable
    case unknown
}
