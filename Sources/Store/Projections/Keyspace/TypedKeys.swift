package import Primitives

// These overloads produce and accept the same bytes as the `String` versions.

/// Lets key builders and key parsers work with typed identifiers.
extension KeyBuilder {
    @inlinable package consuming func text(_ value: some ByteStringRepresentable) -> KeyBuilder {
        text(value.raw)
    }

    @inlinable package consuming func last(_ value: some ByteStringRepresentable) -> KeyBuilder {
        last(value.raw)
    }
}

extension KeyParser {
    @inlinable package mutating func text<Text: ByteStringRepresentable>(as _: Text.Type) -> Text? {
        text().map { Text(trusted: $0) }
    }

    @inlinable package mutating func last<Text: ByteStringRepresentable>(as _: Text.Type) -> Text? {
        last().map { Text(trusted: $0) }
    }
}
