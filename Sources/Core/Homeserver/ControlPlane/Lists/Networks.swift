package import Primitives

extension IPNetwork {
    func encode(into writer: inout ByteWriter) {
        writer.blob(first.bytes)
        writer.u8(UInt8(prefixBits))
    }

    init(from reader: inout ByteReader) throws(DecodeError) {
        let bytes = Array(try reader.blob())
        guard let network = IPNetwork(bytes, prefixBits: Int(try reader.u8())) else {
            throw .invalid("invalid network")
        }
        self = network
    }
}

/// Networks as people named them, and whether an address lies in one: 14 comparisons for 10,000 of them.
package struct Networks: Sendable, Hashable {
    /// In order, each once.
    package let all: [IPNetwork]
    /// Those that lie in no other, and so apart from each other.
    private let outermost: [IPNetwork]

    package init(_ networks: [IPNetwork] = []) {
        var (all, outermost) = ([IPNetwork](), [IPNetwork]())
        for network in networks.sorted() where network != all.last {
            all.append(network)
            if outermost.last?.contains(network) != true { outermost.append(network) }
        }
        self.all = all
        self.outermost = outermost
    }

    /// Whether one of them holds all of it.
    package func contains(_ network: IPNetwork) -> Bool {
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
                try IPNetwork(from: &reader)
            }
        )
    }
}
