package import Primitives

/// An event type as filters name it: `*` stands for any run of characters, and case counts.
/// Matching takes time linear in the type, whatever the pattern.
package struct TypePattern: Hashable, Sendable {
    /// What a type begins and ends with, and what it holds in between, in this order.
    private let first: [UInt8]
    /// Each part with `partEnd` behind it, in one piece: there may be hundreds.
    private let inner: [UInt8]
    private let last: [UInt8]
    /// Nil where the text has a `*`.
    private let exact: [UInt8]?

    /// For each beginning of an inner part, the length of its longest border (Knuth, Morris and Pratt).
    private let borders: [Int]

    /// Terminates an inner part. UTF-8 never contains this byte.
    private static let partEnd: UInt8 = 0xFF

    private static func borderLengths(of text: [UInt8]) -> [Int] {
        var borders = [Int](repeating: 0, count: text.count)
        var length = 0
        for index in text.indices.dropFirst() {
            while length > 0, text[index] != text[length] { length = borders[length - 1] }
            if text[index] == text[length] { length += 1 }
            borders[index] = length
        }
        return borders
    }

    package init(_ text: String) {
        let parts = Array(text.utf8).split(
            separator: UInt8(ascii: "*"),
            omittingEmptySubsequences: false
        ).map(Array.init)
        self.init(parts: parts)
    }

    /// Creates a pattern for a substring search. A `*` in `text` matches only itself.
    package init(containing text: String) {
        self.init(parts: [[], Array(text.utf8), []])
    }

    /// - Parameter parts: The literal parts between the wildcards.
    private init(parts: [[UInt8]]) {
        exact = parts.count == 1 ? parts[0] : nil
        first = parts[0]
        last = parts[parts.count - 1]
        var inner: [UInt8] = []
        var borders: [Int] = []
        for part in parts.dropFirst().dropLast() where !part.isEmpty {
            let closed: [UInt8] = part + [Self.partEnd]
            inner += closed
            borders += Self.borderLengths(of: closed)
        }
        self.inner = inner
        self.borders = borders
    }

    package func matches(_ type: String) -> Bool {
        var type = type
        return type.withUTF8 { matches($0) }
    }

    /// Leftmost placement of each inner part is enough: nothing but `*` is special.
    private func matches(_ type: UnsafeBufferPointer<UInt8>) -> Bool {
        if let exact { return type.elementsEqual(exact) }
        guard type.count >= first.count + last.count,
            type.prefix(first.count).elementsEqual(first),
            type.suffix(last.count).elementsEqual(last)
        else { return false }
        // Where the part begins that is looked for, and how much of it was met.
        var start = 0
        var length = 0
        for index in first.count..<(type.count - last.count) {
            guard start < inner.count else { break }
            let byte = type[index]
            while length > 0, byte != inner[start + length] { length = borders[start + length - 1] }
            if byte == inner[start + length] { length += 1 }
            if inner[start + length] == Self.partEnd {
                start += length + 1
                length = 0
            }
        }
        return start == inner.count
    }
}

/// The event types that one list of a filter names.
package struct TypeList: Hashable, Sendable {
    private var names: Set<ByteString> = []
    private var patterns: [TypePattern] = []

    package init(_ texts: [String]) {
        for text in texts {
            if text.utf8.contains(UInt8(ascii: "*")) {
                patterns.append(TypePattern(text))
            } else {
                names.insert(ByteString(text))
            }
        }
    }

    package var isEmpty: Bool { names.isEmpty && patterns.isEmpty }

    /// Those that have to be tried one after another, for every event.
    package var patternCount: Int { patterns.count }

    package func contains(_ type: ByteString) -> Bool {
        !names.isEmpty && names.contains(type)
            || patterns.contains { $0.matches(type.raw) }
    }
}
