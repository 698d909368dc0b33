import Glibc

/// The network addresses at which other machines may reach this machine.
package enum MachineAddresses {
    /// Returns all addresses except loopback and link-local ones, IPv4 first.
    ///
    /// - Parameter includingLoopback: Whether to add the addresses of the loopback interface, which
    ///   can include the virtual address of a load balancer.
    package static func all(includingLoopback: Bool = false) -> [String] {
        var first: UnsafeMutablePointer<ifaddrs>?
        guard getifaddrs(&first) == 0 else { return [] }
        defer { freeifaddrs(first) }
        var found: [String] = []
        var next = first
        while let entry = next?.pointee {
            next = entry.ifa_next
            guard let address = entry.ifa_addr, entry.ifa_flags & UInt32(IFF_UP) != 0,
                includingLoopback || entry.ifa_flags & UInt32(IFF_LOOPBACK) == 0,
                [AF_INET, AF_INET6].contains(Int32(address.pointee.sa_family))
            else { continue }
            let isIPv4 = Int32(address.pointee.sa_family) == AF_INET
            let size = isIPv4 ? MemoryLayout<sockaddr_in>.size : MemoryLayout<sockaddr_in6>.size
            var text = [CChar](repeating: 0, count: Int(NI_MAXHOST))
            guard
                getnameinfo(
                    address,
                    socklen_t(size),
                    &text,
                    socklen_t(text.count),
                    nil,
                    0,
                    NI_NUMERICHOST
                ) == 0
            else { continue }
            let name = String(
                decoding: text.prefix { $0 != 0 }.map { UInt8(bitPattern: $0) },
                as: UTF8.self
            )
            guard !name.hasPrefix("fe80"), !name.hasPrefix("169.254."), !found.contains(name) else {
                continue
            }
            found.append(name)
        }
        return found.filter { !$0.contains(":") } + found.filter { $0.contains(":") }
    }
}
