import Glibc
import Primitives
import Synchronization
import Platform

/// A duplicate of the socket that libldap uses, through which another thread can abort any blocking
/// call.
///
/// libldap itself waits indefinitely if the server stops responding in the middle of a TLS
/// exchange.
final class LDAPSocket: Sendable {
    private let duplicate: Int32
    private let wasAborted = Atomic(false)

    /// Connects, blocking until `deadline` at the latest.
    ///
    /// - Returns: The descriptor to pass to libldap, which closes it, and the socket that can abort
    ///   it.
    static func connect(
        to address: LDAPAddress,
        until deadline: MonotonicTime
    ) throws(LDAPFailure) -> (speak: Int32, socket: LDAPSocket) {
        var hints = addrinfo()
        hints.ai_socktype = Int32(SOCK_STREAM.rawValue)
        hints.ai_flags = AI_ADDRCONFIG
        var found: UnsafeMutablePointer<addrinfo>?
        let result = getaddrinfo(address.host, String(address.port), &hints, &found)
        guard result == 0, let first = found else {
            throw LDAPFailure(.unreachable, "\(address): \(String(cString: gai_strerror(result)))")
        }
        defer { freeaddrinfo(first) }
        let candidates = Array(sequence(first: first) { $0.pointee.ai_next })
        var problem = ""
        for (tried, candidate) in candidates.enumerated() {
            // Divide the remaining time, so that an unresponsive address leaves time for the
            // others.
            let now = MonotonicTime.now
            let share = deadline.milliseconds(since: now) / UInt64(candidates.count - tried)
            if let speak = open(candidate.pointee, until: now.adding(milliseconds: share), &problem)
            {
                let duplicate = fcntl(speak, F_DUPFD_CLOEXEC, 0)
                guard duplicate >= 0 else {
                    close(speak)
                    break
                }
                return (speak, LDAPSocket(duplicate))
            }
        }
        throw LDAPFailure(.unreachable, "\(address): \(problem)")
    }

    private init(_ duplicate: Int32) { self.duplicate = duplicate }

    deinit { close(duplicate) }

    /// Shuts the socket down, so that any call that is blocked on it fails.
    func abort() {
        wasAborted.store(true, ordering: .relaxed)
        shutdown(duplicate, Int32(SHUT_RDWR))
    }

    var isAborted: Bool { wasAborted.load(ordering: .relaxed) }

    private static func open(
        _ candidate: addrinfo,
        until deadline: MonotonicTime,
        _ problem: inout String
    ) -> Int32? {
        let kind = candidate.ai_socktype | Int32(SOCK_CLOEXEC.rawValue | SOCK_NONBLOCK.rawValue)
        let descriptor = socket(candidate.ai_family, kind, candidate.ai_protocol)
        guard descriptor >= 0 else {
            problem = String(cString: strerror(errno))
            return nil
        }
        var error = code(of: Glibc.connect(descriptor, candidate.ai_addr, candidate.ai_addrlen))
        if error == EINPROGRESS {
            var waiting = pollfd(fd: descriptor, events: Int16(POLLOUT), revents: 0)
            let count = poll(&waiting, 1, Int32(deadline.milliseconds(since: .now)))
            var size = socklen_t(MemoryLayout<Int32>.size)
            error = count > 0 ? 0 : ETIMEDOUT
            if count > 0 { getsockopt(descriptor, SOL_SOCKET, SO_ERROR, &error, &size) }
        }
        // libldap requires a blocking socket.
        if error == 0 {
            error = code(of: fcntl(descriptor, F_SETFL, fcntl(descriptor, F_GETFL) & ~O_NONBLOCK))
        }
        guard error != 0 else { return descriptor }
        problem = String(cString: strerror(error))
        close(descriptor)
        return nil
    }

    private static func code(of result: Int32) -> Int32 { result == 0 ? 0 : errno }
}
