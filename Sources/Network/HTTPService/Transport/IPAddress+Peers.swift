package import NIOCore
package import Primitives

/// Represents the addresses of HTTP peers and groups them into networks of different sizes.
extension IPAddress {
    /// The placeholder address of a Unix socket peer or of a peer that has already disconnected.
    package static let none = IPAddress(high: 0, low: 0)

    package init(_ socketAddress: SocketAddress?) {
        guard let socketAddress else {
            self = .none
            return
        }
        // On all platforms, the address follows the family and port and is in network byte order.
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

    /// The usual allocation of one ISP customer: an IPv4 address or an IPv6 /64.
    package var network: IPAddress { isIPv4 ? self : IPAddress(high: high, low: 0) }
    /// The largest usual allocation of one household: an IPv4 address or an IPv6 /56.
    package var household: IPAddress {
        isIPv4 ? self : IPAddress(high: high & ~0xFF, low: 0)
    }
    /// The largest allocation of one customer: an IPv4 address or an IPv6 /48, which contains
    /// 65,536 networks.
    package var site: IPAddress { isIPv4 ? self : IPAddress(high: high & ~0xFFFF, low: 0) }
}
