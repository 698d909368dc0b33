import Primitives

/// The type and state key that identify a piece of room state. They are compared byte by byte,
/// because `String` treats canonically equivalent Unicode as equal.
package struct StateSlot: Hashable, Comparable, Sendable, CustomStringConvertible {
    package let type: String
    package let key: String

    package init(_ type: String, _ key: String = "") {
        self.type = type
        self.key = key
    }

    package var description: String { "\(type)|\(key)" }

    package static func == (a: StateSlot, b: StateSlot) -> Bool {
        a.key.sameBytes(as: b.key) && a.type.sameBytes(as: b.type)
    }

    /// By type, then by key.
    package static func < (a: StateSlot, b: StateSlot) -> Bool {
        a.type.sameBytes(as: b.type)
            ? a.key.precedesInBytes(b.key) : a.type.precedesInBytes(b.type)
    }

    package func hash(into hasher: inout Hasher) {
        type.hashBytes(into: &hasher)
        key.hashBytes(into: &hasher)
    }
}
