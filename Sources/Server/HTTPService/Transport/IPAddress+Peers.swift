package import NIOCore
package import Primitives

extension IPAddress {
    /// No address: a peer on a Unix socket, or one already gone.
    package static let none = IPAddress(high: 0, low: 0)

    package init(_ socketAddress: SocketAddress?) {
        guard let socketAddress else {
            self = .none
            return
        }
        // Family, port and, behind them, the address in network order: as every system has it.
        self = socketAddress.withSockAddr { pointer, size in
            let bytes = UnsafeRawBufferPointer(start: pointer, count: size)
            switch socketAddress {
            case .v4:
                let bits = UInt32(
                    bigEndian: bytes.loadUnaligned(fromByteOffset: 4, as: UInt32.self)
                )
                return IPAddress(ipv4: bits)
            case .v6:
                return IPAddress(
                    high: UInt64(
                        bigEndian: bytes.loadUnaligned(fromByteOffset: 8, as: UInt64.self)
                    ),
                    low: UInt64(
                        bigEndian: bytes.loadUnaligned(fromByteOffset: 16, as: UInt64.self)
                    )
                )
            case .unixDomainSocket:
                return .none
            }
        }
    }

    /// What one customer of a provider commonly holds: an IPv4 address or an IPv6 /64.
    package var network: IPAddress { isIPv4 ? self : IPAddress(high: high, low: 0) }
    /// What one household is given at most, as a rule: an IPv4 address or an IPv6 /56.
    package var household: IPAddress {
        isIPv4 ? self : IPAddress(high: high & ~0xFF, low: 0)
    }
    /// What one customer holds at most, where providers are generous: an IPv4 address or an IPv6
    /// /48, which is 65,536 networks.
    package var site: IPAddress { isIPv4 ? self : IPAddress(high: high & ~0xFFFF, low: 0) }
}
