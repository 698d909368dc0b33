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

/// A set of IP networks, kept as they were entered, with lookup by binary search (14 comparisons
/// for 10,000 networks).
package struct Networks: Sendable, Hashable {
    /// The networks, sorted and without duplicates.
    package let all: [IPNetwork]
    /// The networks that no other network contains, which are therefore disjoint.
    private let outermost: [IPNetwork]

    /// All IPv4 and IPv6 addresses.
    static var everything: Networks {
        Networks(["0.0.0.0/0", "::/0"].compactMap { IPNetwork($0) })
    }

    package init(_ networks: [IPNetwork] = []) {
        var (all, outermost) = ([IPNetwork](), [IPNetwork]())
        for network in networks.sorted() where network != all.last {
            all.append(network)
            if outermost.last?.contains(network) != true { outermost.append(network) }
        }
        self.all = all
        self.outermost = outermost
    }

    /// Returns whether a single network of the set contains all of `network`.
    package func contains(_ network: IPNetwork) -> Bool {
        var (low, high) = (0, outermost.count)
        while low < high {
            let middle = (low + high) / 2
            if network < outermost[middle] { high = middle } else { low = middle + 1 }
        }
        return low > 0 && outermost[low - 1].contains(network)
    }

    func adding(_ other: Networks) -> Networks { Networks(all + other.all) }

    /// Returns the set without the networks that exactly match one in `other`.
    func removing(_ other: Networks) -> Networks {
        let removed = Set(other.all)
        return Networks(all.filter { !removed.contains($0) })
    }

    /// Returns the addresses that are in both sets. If two CIDR blocks overlap, one of them
    /// contains the other.
    func intersection(_ other: Networks) -> Networks {
        Networks(all.filter(other.contains) + other.all.filter(contains))
    }

    func encode(into writer: inout ByteWriter) {
        writer.varint(all.count)
        for network in all { network.encode(into: &writer) }
    }

    init(from reader: inout ByteReader) throws(DecodeError) {
        // The limit is higher than a user may configure, because a restore merges two lists.
        self.init(
            try reader.list(limit: 1 << 20) { reader throws(DecodeError) in
                try IPNetwork(from: &reader)
            }
        )
    }
}
