// The encodings that a field of a schema can name after `as`. Each has the same name on both sides.

extension ByteWriter {
    /// Writes a signed integer as its bit pattern.
    package mutating func i64(_ value: Int64) { u64(UInt64(bitPattern: value)) }

    /// Writes an integer of fewer than 64 bits as a varint.
    @inlinable package mutating func narrowVarint(_ value: some UnsignedInteger) {
        varint(UInt64(value))
    }

    /// Writes an identifier, or the empty string for nil.
    @inlinable package mutating func emptyIfNil(_ id: (some ByteStringRepresentable)?) {
        string(id?.raw ?? "")
    }

    /// Writes a value that is never zero, or zero for nil.
    package mutating func zeroIfNil(_ value: UInt64?) { varint(value ?? 0) }
    package mutating func zeroIfNil(_ time: WallTime?) { zeroIfNil(time?.milliseconds) }
    package mutating func zeroIfNil(_ value: (some RawRepresentable<UInt8>)?) {
        u8(value?.rawValue ?? 0)
    }

    /// Writes the last field of a row unless it has the value that older rows imply.
    package mutating func omittedIfFalse(_ value: Bool) { if value { bool(true) } }
    package mutating func omittedIfZero(_ index: LogIndex) {
        if index > .zero { varint(index.raw) }
    }

    /// Writes the items of a vector, without their number.
    package mutating func varints(_ values: some SIMD<UInt64>) {
        for index in values.indices { varint(values[index]) }
    }

    /// Writes the version of a value, and then its fields.
    @inlinable package mutating func versioned<Value: Versioned>(_ value: Value) {
        u8(Value.version)
        value.encode(into: &self)
    }

    /// Writes the same bytes as `versioned`, as a blob.
    package mutating func versionedBlob(_ value: some Versioned) { blob(value.withVersion()) }
}

extension ByteReader {
    package mutating func i64() throws(DecodeError) -> Int64 { Int64(bitPattern: try u64()) }

    @inlinable package mutating func narrowVarint<Number: UnsignedInteger>() throws(DecodeError)
        -> Number
    {
        guard let number = Number(exactly: try varint()) else {
            throw .invalid("a number is too large")
        }
        return number
    }

    @inlinable package mutating func emptyIfNil<ID: ByteStringRepresentable>() throws(DecodeError)
        -> ID?
    {
        let text: String = try string()
        return text.isEmpty ? nil : ID(trusted: text)
    }

    package mutating func zeroIfNil() throws(DecodeError) -> UInt64? {
        let value = try varint()
        return value == 0 ? nil : value
    }

    package mutating func zeroIfNil() throws(DecodeError) -> WallTime? {
        try (zeroIfNil() as UInt64?).map(WallTime.init(milliseconds:))
    }

    package mutating func zeroIfNil<Value: RawRepresentable<UInt8>>() throws(DecodeError) -> Value?
    {
        let number = try u8()
        let value = Value(rawValue: number)
        guard value != nil || number == 0 else { throw .unknownKind(UInt64(number)) }
        return value
    }

    package mutating func omittedIfFalse() throws(DecodeError) -> Bool {
        if isAtEnd { return false }
        // False is never written, so such a byte is not part of the row.
        guard try u8() == 1 else { throw .trailingBytes(1) }
        return true
    }

    package mutating func omittedIfZero() throws(DecodeError) -> LogIndex {
        if isAtEnd { return .zero }
        // Zero is never written, so such a byte is not part of the row.
        guard let raw: UInt64 = try zeroIfNil() else { throw .trailingBytes(1) }
        return LogIndex(raw)
    }

    package mutating func varints<Vector: SIMD<UInt64>>() throws(DecodeError) -> Vector {
        var values = Vector()
        for index in values.indices { values[index] = try varint() }
        return values
    }

    @inlinable package mutating func versioned<Value: Versioned>() throws(DecodeError) -> Value {
        try Value.read(try u8(), from: &self)
    }

    package mutating func versionedBlob<Value: Versioned>() throws(DecodeError) -> Value {
        try Value(versioned: try blob())
    }
}
