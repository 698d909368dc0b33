package import Primitives

/// A case-sensitive event type pattern in a filter, in which `*` matches any sequence of
/// characters. Matching takes linear time in the length of the type for every pattern.
package struct TypePattern: Hashable, Sendable {
    /// The required prefix. `inner` and `last` must follow it in that order.
    private let first: [UInt8]
    /// The literal parts between wildcards, each terminated by `partEnd`. They share one buffer
    /// because there may be hundreds.
    private let inner: [UInt8]
    private let last: [UInt8]
    /// The whole pattern if it has no `*`, and otherwise nil.
    private let exact: [UInt8]?

    /// The length of the longest border of each prefix of each inner part (the Knuth-Morris-Pratt
    /// failure function).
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

    /// Matches each inner part at its leftmost occurrence, which is sufficient because `*` is the
    /// only wildcard.
    private func matches(_ type: UnsafeBufferPointer<UInt8>) -> Bool {
        if let exact { return type.elementsEqual(exact) }
        guard type.count >= first.count + last.count,
            type.prefix(first.count).elementsEqual(first),
            type.suffix(last.count).elementsEqual(last)
        else { return false }
        // The offset of the current part in `inner`, and the number of its bytes matched so far.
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

/// A list of event types and wildcard patterns in a filter.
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

    /// The number of wildcard patterns, which must be tested one by one for every event.
    package var patternCount: Int { patterns.count }

    package func contains(_ type: ByteString) -> Bool {
        !names.isEmpty && names.contains(type)
            || patterns.contains { $0.matches(type.raw) }
    }
}
