import Glibc

/// A check of whether a port is free, which does not reserve the port.
enum PortProbe {
    /// The wildcard address: IPv6 if the machine supports it, otherwise IPv4.
    static var anyAddress: String { isFree(0, AF_INET6) ? "::" : "0.0.0.0" }

    static func isFree(_ port: UInt16) -> Bool {
        isFree(port, anyAddress == "::" ? AF_INET6 : AF_INET)
    }

    private static func isFree(_ port: UInt16, _ family: Int32) -> Bool {
        let socket = socket(family, Int32(SOCK_STREAM.rawValue) | Int32(SOCK_CLOEXEC.rawValue), 0)
        guard socket >= 0 else { return false }
        defer { close(socket) }
        // The closed connections of a node that has just restarted must not make it change its port.
        var one: Int32 = 1
        setsockopt(socket, SOL_SOCKET, SO_REUSEADDR, &one, socklen_t(MemoryLayout<Int32>.size))
        // Both address structures store the port at the same offset, and zeros mean the wildcard
        // address.
        var address = sockaddr_in6()
        address.sin6_family = sa_family_t(family)
        address.sin6_port = port.bigEndian
        let size =
            family == AF_INET ? MemoryLayout<sockaddr_in>.size : MemoryLayout<sockaddr_in6>.size
        return withUnsafePointer(to: &address) { pointer in
            pointer.withMemoryRebound(to: sockaddr.self, capacity: 1) {
                bind(socket, $0, socklen_t(size)) == 0
            }
        }
    }
}
