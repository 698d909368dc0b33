/// A row key that is typed by the row's value.
package struct RowKey<Value: RowValue>: Sendable, Hashable {
    package let bytes: [UInt8]
    package init(_ builder: KeyBuilder) { bytes = builder.bytes }
}

/// A common key prefix of several rows, typed by their value.
package struct RowPrefix<Value: RowValue>: Sendable, Hashable {
    package let bytes: [UInt8]
    package init(_ builder: KeyBuilder) { bytes = builder.bytes }

    /// The first key after all keys with this prefix.
    package var end: [UInt8] { keyAfter(prefix: bytes) }
}
