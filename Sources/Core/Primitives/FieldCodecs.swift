// The codecs of the basic types that the fields of a schema can have.

extension ByteStringRepresentable {
    @inlinable package func encode(into writer: inout ByteWriter) { writer.string(raw) }

    @inlinable package init(from reader: inout ByteReader) throws(DecodeError) {
        self.init(trusted: try reader.string() as String)
    }
}

extension RawRepresentable<UInt8> {
    package func encode(into writer: inout ByteWriter) { writer.u8(rawValue) }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        let number = try reader.u8()
        guard let value = Self(rawValue: number) else { throw .unknownKind(UInt64(number)) }
        self = value
    }
}

extension RawRepresentable<String> {
    package func encode(into writer: inout ByteWriter) { writer.string(rawValue) }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        guard let value = Self(rawValue: try reader.string()) else {
            throw .invalid("unknown \(Self.self)")
        }
        self = value
    }
}

extension Range<UInt64> {
    package func encode(into writer: inout ByteWriter) {
        writer.varint(lowerBound)
        writer.varint(upperBound)
    }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        let (first, end) = (try reader.varint(), try reader.varint())
        guard first <= end else { throw .invalid("a range ends before it starts") }
        self = first..<end
    }
}

/// A value of 128 bits, which is stored as two u64.
package protocol TwoWords {
    var high: UInt64 { get }
    var low: UInt64 { get }
    init(high: UInt64, low: UInt64)
}

extension TwoWords {
    @inlinable package func encode(into writer: inout ByteWriter) {
        writer.u64(high)
        writer.u64(low)
    }

    @inlinable package init(from reader: inout ByteReader) throws(DecodeError) {
        self.init(high: try reader.u64(), low: try reader.u64())
    }
}

extension ClusterID: TwoWords {}
extension CommandID: TwoWords {}
extension IPAddress: TwoWords {}
