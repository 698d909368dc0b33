/// One value or object key on the tape, with its byte range and the index of its next sibling.
struct JSONNode: Sendable {
    /// The offset of the first byte. For a string, this is the byte after the opening quote.
    var start: UInt32
    /// The offset after the last byte. For a string, this is the closing quote.
    var end: UInt32
    /// Index of the node after this one's subtree.
    var next: UInt32
    var kind: JSONKind
    var flags: Flags

    struct Flags: OptionSet, Sendable {
        let rawValue: UInt8
        /// The string holds a backslash.
        static let escaped = Flags(rawValue: 1)
        /// The object's keys ascend by code point and none is escaped.
        static let sorted = Flags(rawValue: 2)
        /// The number has a fraction or an exponent.
        static let float = Flags(rawValue: 4)
        /// The bytes are the canonical form already.
        static let canonical = Flags(rawValue: 8)
    }
}

/// The type of a JSON value.
package enum JSONKind: UInt8, Hashable, Sendable {
    case null, bool, number, string, array, object
}

/// An immutable parsed JSON text, shared by all its views: the bytes and the nodes in document
/// order. An object's children alternate between key and value.
final class JSONTape: Sendable {
    let bytes: [UInt8]
    let nodes: [JSONNode]

    init(bytes: [UInt8], nodes: [JSONNode]) {
        self.bytes = bytes
        self.nodes = nodes
    }
}

extension JSONTape {
    /// Returns the bytes of a string or key with its escapes resolved.
    func text(of node: JSONNode) -> [UInt8] {
        let bytes = bytes
        var text: [UInt8] = []
        bytes.span.bytes.unescape(node.range, into: &text)
        return text
    }

    func integer(of node: JSONNode) -> Int64? {
        let bytes = bytes
        return bytes.span.bytes.integer(node.range)
    }

    func double(of node: JSONNode) -> Double {
        let bytes = bytes
        return bytes.span.bytes.double(node.range)
    }

    func precedes(_ a: JSONNode, _ b: JSONNode) -> Bool {
        let bytes = bytes
        return bytes.span.bytes.precedes(a.range, b.range)
    }
}

/// A validated JSON text, whose values are read through `root`.
///
/// Parsing is stricter than RFC 8259: it rejects duplicate keys, unpaired surrogates, a byte order
/// mark and input that exceeds the limits.
package struct JSONDocument: Sendable {
    let tape: JSONTape

    /// Parses and validates a JSON text.
    ///
    /// - Parameter limits: The default suits stored data. Pass stricter limits for client input.
    package init(parsing bytes: [UInt8], limits: JSONLimits = .stored) throws(JSONError) {
        guard bytes.count <= min(limits.bytes, Int(UInt32.max) - 1) else {
            throw .tooLarge(limit: limits.bytes)
        }
        var parser = JSONParser(limits: limits, expecting: bytes.count)
        try parser.parse(bytes.span)
        tape = JSONTape(bytes: bytes, nodes: parser.nodes)
    }

    package init(
        parsing bytes: ArraySlice<UInt8>,
        limits: JSONLimits = .stored
    )
        throws(JSONError)
    {
        guard bytes.count <= limits.bytes else { throw .tooLarge(limit: limits.bytes) }
        try self.init(parsing: Array(bytes), limits: limits)
    }

    package init(parsing text: String, limits: JSONLimits = .stored) throws(JSONError) {
        try self.init(parsing: Array(text.utf8), limits: limits)
    }

    package var root: JSONView { JSONView(tape: tape, index: 0) }
    package var bytes: [UInt8] { tape.bytes }
}
