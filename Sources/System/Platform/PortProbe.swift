import Glibc

/// A check of whether a TCP port is free, which does not reserve the port.
package enum PortProbe {
    /// The wildcard address: IPv6 if the machine supports it, otherwise IPv4.
    package static var anyAddress: String { problem(with: "::", port: 0) == nil ? "::" : "0.0.0.0" }

    /// Returns why a server cannot listen on a port of an address or host name, or nil if it can.
    package static func problem(with address: String, port: Int) -> String? {
        // Without hints, an IPv6 address is refused until an interface has one.
        var hints = addrinfo()
        var found: UnsafeMutablePointer<addrinfo>?
        guard getaddrinfo(address, "\(port)", &hints, &found) == 0, let found else {
            return "the address cannot be resolved"
        }
        defer { freeaddrinfo(found) }
        let type = Int32(SOCK_STREAM.rawValue) | Int32(SOCK_CLOEXEC.rawValue)
        let descriptor = socket(found.pointee.ai_family, type, 0)
        guard descriptor >= 0 else { return String(cString: strerror(errno)) }
        defer { close(descriptor) }
        // The closed connections of a node that has just restarted do not occupy its port.
        var one: Int32 = 1
        setsockopt(descriptor, SOL_SOCKET, SO_REUSEADDR, &one, socklen_t(MemoryLayout<Int32>.size))
        if bind(descriptor, found.pointee.ai_addr, found.pointee.ai_addrlen) == 0 { return nil }
        return switch errno {
        case EADDRINUSE: "another process uses the port (`ss -ltnp` shows which)"
        case EACCES: "only root can listen on a port below 1024"
        case let code: String(cString: strerror(code))
        }
    }
}
