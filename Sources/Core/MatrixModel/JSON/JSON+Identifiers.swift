package import Primitives

/// Writes typed identifiers, such as user IDs, as JSON keys and strings.
extension JSONWriter {
    @inlinable package mutating func key(_ name: some ByteStringRepresentable) { key(name.raw) }

    @inlinable package mutating func string(_ value: some ByteStringRepresentable) {
        string(value.raw)
    }

    @inlinable
    package mutating func member(_ name: StaticString, _ value: some ByteStringRepresentable) {
        member(name, value.raw)
    }
}
