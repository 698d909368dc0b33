import Glibc
import Primitives
import Synchronization
import Platform

/// The way to a directory: a socket that libldap speaks through, and a second hold on it, by which every wait can be
/// ended from outside. libldap itself waits for ever where the other side falls silent in the midst of TLS.
final class LDAPSocket: Sendable {
    private let hold: Int32
    private let wasCut = Atomic(false)

    /// Connects, blocking. `speak` is the socket for libldap, which closes it.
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
            throw LDAPFailure(.away, "\(address): \(String(cString: gai_strerror(result)))")
        }
        defer { freeaddrinfo(first) }
        let places = Array(sequence(first: first) { $0.pointee.ai_next })
        var problem = ""
        for (tried, place) in places.enumerated() {
            // One where nobody answers leaves time for the others.
            let now = MonotonicTime.now
            let share = deadline.milliseconds(since: now) / UInt64(places.count - tried)
            if let speak = open(place.pointee, until: now.adding(milliseconds: share), &problem) {
                let hold = fcntl(speak, F_DUPFD_CLOEXEC, 0)
                guard hold >= 0 else {
                    close(speak)
                    break
                }
                return (speak, LDAPSocket(hold))
            }
        }
        throw LDAPFailure(.away, "\(address): \(problem)")
    }

    private init(_ hold: Int32) { self.hold = hold }

    deinit { close(hold) }

    /// Whoever waits for the directory is told that it is gone.
    func cut() {
        wasCut.store(true, ordering: .relaxed)
        shutdown(hold, Int32(SHUT_RDWR))
    }

    var isCut: Bool { wasCut.load(ordering: .relaxed) }

    private static func open(
        _ place: addrinfo,
        until deadline: MonotonicTime,
        _ problem: inout String
    ) -> Int32? {
        let kind = place.ai_socktype | Int32(SOCK_CLOEXEC.rawValue | SOCK_NONBLOCK.rawValue)
        let descriptor = socket(place.ai_family, kind, place.ai_protocol)
        guard descriptor >= 0 else {
            problem = String(cString: strerror(errno))
            return nil
        }
        var error = code(of: Glibc.connect(descriptor, place.ai_addr, place.ai_addrlen))
        if error == EINPROGRESS {
            var waiting = pollfd(fd: descriptor, events: Int16(POLLOUT), revents: 0)
            let count = poll(&waiting, 1, Int32(deadline.milliseconds(since: .now)))
            var size = socklen_t(MemoryLayout<Int32>.size)
            error = count > 0 ? 0 : ETIMEDOUT
            if count > 0 { getsockopt(descriptor, SOL_SOCKET, SO_ERROR, &error, &size) }
        }
        // libldap wants one that blocks.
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
