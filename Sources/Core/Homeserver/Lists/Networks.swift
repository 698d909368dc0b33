package import Primitives

/// A block of addresses, such as `10.0.0.0/8`. One of IPv6 holds no address of IPv4, not even `::/0`.
package struct Network: Sendable, Hashable, Comparable, CustomStringConvertible {
    package let isIPv4: Bool
    /// Its first address, from the highest bit on.
    private let first: UInt128
    private let prefixBits: UInt8

    /// Nil where these are no 4 or 16 bytes, or bits are set behind the prefix: that is a slip more often than not.
    package init?(_ bytes: [UInt8], prefixBits: Int) {
        guard bytes.count == 4 || bytes.count == 16, (0...bytes.count * 8).contains(prefixBits)
        else { return nil }
        isIPv4 = bytes.count == 4
        first = bytes.reduce(UInt128(0)) { $0 << 8 | UInt128($1) } << (isIPv4 ? 96 : 0)
        self.prefixBits = UInt8(prefixBits)
        guard first & hostBits == 0 else { return nil }
    }

    /// One address, by its IPv6 form.
    package init(address: UInt128) {
        isIPv4 = address >> 32 == 0xFFFF
        first = isIPv4 ? address << 96 : address
        prefixBits = isIPv4 ? 32 : 128
    }

    private var hostBits: UInt128 { UInt128.max >> prefixBits }

    private var bytes: [UInt8] {
        withUnsafeBytes(of: first.bigEndian) { Array($0.prefix(isIPv4 ? 4 : 16)) }
    }

    func contains(_ other: Network) -> Bool {
        isIPv4 == other.isIPv4 && prefixBits <= other.prefixBits && other.first & ~hostBits == first
    }

    /// IPv4 first, and each block right before those that lie in it.
    package static func < (one: Self, other: Self) -> Bool {
        if one.isIPv4 != other.isIPv4 { return one.isIPv4 }
        return one.first == other.first
            ? one.prefixBits < other.prefixBits : one.first < other.first
    }

    package var description: String {
        if isIPv4 { return bytes.map { String($0) }.joined(separator: ".") + "/\(prefixBits)" }
        var groups = stride(from: 112, through: 0, by: -16).map {
            UInt16(truncatingIfNeeded: first >> $0)
        }
        while groups.last == 0 { groups.removeLast() }
        let text = groups.map { String($0, radix: 16) }.joined(separator: ":")
        return "\(text)\(groups.count < 8 ? "::" : "")/\(prefixBits)"
    }

    package func encode(into writer: inout ByteWriter) {
        writer.blob(bytes)
        writer.u8(prefixBits)
    }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        let bytes = Array(try reader.blob())
        guard let network = Network(bytes, prefixBits: Int(try reader.u8())) else {
            throw .invalid("invalid network")
        }
        self = network
    }
}

/// Networks as people named them, and whether an address lies in one: 14 comparisons for 10,000 of them.
package struct Networks: Sendable, Hashable {
    /// In order, each once.
    package let all: [Network]
    /// Those that lie in no other, and so apart from each other.
    private let outermost: [Network]

    package init(_ networks: [Network] = []) {
        var (all, outermost) = ([Network](), [Network]())
        for network in networks.sorted() where network != all.last {
            all.append(network)
            if outermost.last?.contains(network) != true { outermost.append(network) }
        }
        self.all = all
        self.outermost = outermost
    }

    /// Whether one of them holds all of it.
    package func contains(_ network: Network) -> Bool {
        var (low, high) = (0, outermost.count)
        while low < high {
            let middle = (low + high) / 2
            if network < outermost[middle] { high = middle } else { low = middle + 1 }
        }
        return low > 0 && outermost[low - 1].contains(network)
    }

    func adding(_ other: Networks) -> Networks { Networks(all + other.all) }

    /// Without those that are named there.
    func removing(_ other: Networks) -> Networks {
        let gone = Set(other.all)
        return Networks(all.filter { !gone.contains($0) })
    }

    /// The addresses that lie in both: of two blocks that meet, one holds the other.
    func intersection(_ other: Networks) -> Networks {
        Networks(all.filter(other.contains) + other.all.filter(contains))
    }

    func encode(into writer: inout ByteWriter) {
        writer.varint(all.count)
        for network in all { network.encode(into: &writer) }
    }

    init(from reader: inout ByteReader) throws(DecodeError) {
        // More than anybody may set: a restore makes one list of two.
        self.init(
            try reader.list(limit: 1 << 20) { reader throws(DecodeError) in
                try Network(from: &reader)
            }
        )
    }
}
