import Primitives

/// A builder for keys of the `state` database.
package struct KeyBuilder: Sendable {
    package private(set) var bytes: [UInt8]

    package init(_ table: Table, in space: RowSpace, reserving: Int = 48) {
        bytes = []
        bytes.reserveCapacity(reserving)
        bytes.append(UInt8(space.partition.raw >> 8))
        bytes.append(UInt8(truncatingIfNeeded: space.partition.raw))
        bytes.append(space.generation.raw)
        bytes.append(table.rawValue)
    }

    package consuming func u16(_ value: UInt16) -> KeyBuilder {
        bytes.append(UInt8(value >> 8))
        bytes.append(UInt8(truncatingIfNeeded: value))
        return self
    }

    package consuming func u64(_ value: UInt64) -> KeyBuilder {
        withUnsafeBytes(of: value.bigEndian) { bytes.append(contentsOf: $0) }
        return self
    }

    /// Appends text that ends the key and therefore needs no terminator.
    package consuming func last(_ text: String) -> KeyBuilder {
        bytes.append(contentsOf: text.utf8)
        return self
    }

    /// Appends text that other components follow, escaped so that the sort order is preserved. The
    /// terminator is 0x00 0x01, and a NUL byte becomes 0x00 0xFF.
    package consuming func text(_ text: String) -> KeyBuilder {
        for byte in text.utf8 {
            bytes.append(byte)
            if byte == 0 { bytes.append(0xFF) }
        }
        bytes.append(0)
        bytes.append(1)
        return self
    }

    package consuming func raw(_ value: [UInt8]) -> KeyBuilder {
        bytes.append(contentsOf: value)
        return self
    }
}

/// A parser for keys written by `KeyBuilder`.
package struct KeyParser {
    private let bytes: UnsafeRawBufferPointer
    private var position: Int

    /// Creates a parser.
    ///
    /// - Parameter skipping: The number of leading bytes that the caller already knows, such as the
    ///   partition, generation and table.
    package init(_ bytes: UnsafeRawBufferPointer, skipping: Int) {
        self.bytes = bytes
        position = skipping
    }

    package mutating func u16() -> UInt16? {
        guard position + 2 <= bytes.count else { return nil }
        defer { position += 2 }
        return UInt16(bytes[position]) << 8 | UInt16(bytes[position + 1])
    }

    package mutating func u64() -> UInt64? {
        guard position + 8 <= bytes.count else { return nil }
        defer { position += 8 }
        return bytes.loadUnaligned(fromByteOffset: position, as: UInt64.self).bigEndian
    }

    package mutating func raw(_ count: Int) -> [UInt8]? {
        guard position + count <= bytes.count else { return nil }
        defer { position += count }
        return Array(bytes[position..<(position + count)])
    }

    /// Returns the bytes that have not been parsed yet.
    package mutating func rest() -> [UInt8] { raw(bytes.count - position) ?? [] }

    package mutating func text() -> String? {
        var found: [UInt8] = []
        while position < bytes.count {
            let byte = bytes[position]
            if byte == 0 {
                guard position + 1 < bytes.count else { return nil }
                let escape = bytes[position + 1]
                position += 2
                if escape == 1 { return String(validating: found, as: UTF8.self) }
                guard escape == 0xFF else { return nil }
                found.append(0)
            } else {
                found.append(byte)
                position += 1
            }
        }
        return nil
    }

    package mutating func last() -> String? {
        defer { position = bytes.count }
        return String(validating: bytes[position...], as: UTF8.self)
    }
}

/// Returns the first key after all keys that start with `prefix`.
package func keyAfter(prefix: [UInt8]) -> [UInt8] {
    var end = prefix
    while let final = end.last {
        if final < 0xFF {
            end[end.count - 1] = final + 1
            return end
        }
        end.removeLast()
    }
    return [UInt8](repeating: 0xFF, count: 64)
}
