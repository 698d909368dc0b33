import Glibc

/// A failed socket operation: the `errno` value and a description of the operation.
package struct SocketError: Error, Sendable, CustomStringConvertible {
    package let number: Int32
    package let action: String
    package var description: String { "\(action): \(String(cString: strerror(number)))" }

    static func last(_ action: String) -> SocketError {
        SocketError(number: errno, action: action)
    }
}

/// A blocking Unix domain stream socket that closes its descriptor when it is released.
package final class UnixSocket: Sendable {
    package let descriptor: Int32

    package init(adopting descriptor: Int32) { self.descriptor = descriptor }
    deinit { close(descriptor) }

    package static func connect(to path: String) throws(SocketError) -> UnixSocket {
        let socket = try make()
        let result = try withAddress(path) { Glibc.connect(socket.descriptor, $0, $1) }
        guard result == 0 else { throw .last("cannot connect to \(path)") }
        return socket
    }

    /// Creates a listening socket that only its owner can access (mode 0600). A stale socket file,
    /// such as one left by a killed process, is replaced.
    package static func listen(at path: String) throws(SocketError) -> UnixSocket {
        if (try? connect(to: path)) != nil {
            throw SocketError(number: EADDRINUSE, action: "cannot listen on \(path)")
        }
        unlink(path)
        let socket = try make()
        // The umask sets the mode at creation. A later `chmod` would leave the socket briefly
        // accessible to other users.
        let mask = umask(0o177)
        defer { umask(mask) }
        let bound = try withAddress(path) { Glibc.bind(socket.descriptor, $0, $1) }
        guard bound == 0 else { throw .last("cannot bind \(path)") }
        guard Glibc.listen(socket.descriptor, 16) == 0 else {
            throw .last("cannot listen on \(path)")
        }
        return socket
    }

    /// Returns the process and user ID of the peer, as reported by the kernel (`SO_PEERCRED`).
    func peer() -> (process: pid_t, user: uid_t)? {
        // The layout of `struct ucred` is the process ID, user ID and group ID, with 32 bits each.
        var credentials: [UInt32] = [0, 0, 0]
        var size = socklen_t(12)
        let result = getsockopt(descriptor, SOL_SOCKET, SO_PEERCRED, &credentials, &size)
        return result == 0 && size == 12 ? (pid_t(bitPattern: credentials[0]), credentials[1]) : nil
    }

    /// Limits the time for which a read or a write can block.
    func setTimeout(seconds: Int) {
        var time = timeval(tv_sec: seconds, tv_usec: 0)
        for option in [SO_RCVTIMEO, SO_SNDTIMEO] {
            setsockopt(descriptor, SOL_SOCKET, option, &time, socklen_t(MemoryLayout<timeval>.size))
        }
    }

    /// Sends a line.
    ///
    /// - Parameter file: A descriptor of which the peer receives a copy with the line's first byte.
    package func send(_ line: String, passing file: Int32? = nil) throws(SocketError) {
        var bytes = Array((line + "\n").utf8)
        var sent = 0
        while sent < bytes.count {
            var control = DescriptorMessage(file ?? -1)
            let hasControl = file != nil && sent == 0
            let count = control.withHeader(for: &bytes, from: sent) { header in
                if !hasControl { header.msg_controllen = 0 }
                return sendmsg(descriptor, &header, Int32(MSG_NOSIGNAL))
            }
            if count < 0, errno == EINTR { continue }
            guard count > 0 else { throw .last("cannot write to the socket") }
            sent += count
        }
    }

    func shutdown() { _ = Glibc.shutdown(descriptor, Int32(SHUT_RDWR)) }

    /// Ends the input. A response can still be sent.
    func shutdownReading() { _ = Glibc.shutdown(descriptor, Int32(SHUT_RD)) }

    private static func make() throws(SocketError) -> UnixSocket {
        let type = Int32(SOCK_STREAM.rawValue | SOCK_CLOEXEC.rawValue)
        let descriptor = socket(AF_UNIX, type, 0)
        guard descriptor >= 0 else { throw .last("cannot create a socket") }
        return UnixSocket(adopting: descriptor)
    }

    private static func withAddress(
        _ path: String,
        _ body: (UnsafePointer<sockaddr>, socklen_t) -> Int32
    ) throws(SocketError) -> Int32 {
        var address = sockaddr_un()
        address.sun_family = sa_family_t(AF_UNIX)
        let bytes = Array(path.utf8) + [0]
        guard bytes.count <= MemoryLayout.size(ofValue: address.sun_path) else {
            throw SocketError(number: ENAMETOOLONG, action: "cannot use \(path) as a socket")
        }
        withUnsafeMutableBytes(of: &address.sun_path) { $0.copyBytes(from: bytes) }
        return withUnsafePointer(to: &address) {
            $0.withMemoryRebound(to: sockaddr.self, capacity: 1) {
                body($0, socklen_t(MemoryLayout<sockaddr_un>.size))
            }
        }
    }
}

/// A reader that splits a socket's input into lines of at most `lineBytesMax` bytes.
package struct LineReader {
    private let socket: UnixSocket
    private let lineBytesMax: Int
    private var buffer: [UInt8] = []
    private var file: PassedFile?

    package init(_ socket: UnixSocket, lineBytesMax: Int = AdminClient.requestBytesMax) {
        self.socket = socket
        self.lineBytesMax = lineBytesMax
    }

    /// Removes and returns the file that the peer has passed most recently, if any.
    mutating func takeFile() -> PassedFile? { file.take() }

    /// Returns the next line without its terminator, or nil if the peer closed the connection.
    package mutating func next() throws(SocketError) -> [UInt8]? {
        var searched = 0
        while true {
            if let end = buffer[searched...].firstIndex(of: 0x0A) {
                let line = Array(buffer[..<end])
                buffer.removeSubrange(...end)
                return line
            }
            searched = buffer.count
            guard buffer.count <= lineBytesMax else {
                throw SocketError(number: EMSGSIZE, action: "cannot read the message")
            }
            var chunk = [UInt8](repeating: 0, count: 64 << 10)
            var control = DescriptorMessage(-1)
            let count = control.withHeader(for: &chunk, from: 0) { [socket] header in
                recvmsg(socket.descriptor, &header, Int32(MSG_CMSG_CLOEXEC))
            }
            if count < 0, errno == EINTR { continue }
            guard count >= 0 else { throw .last("cannot read from the socket") }
            if control.descriptor >= 0 { file = PassedFile(adopting: control.descriptor) }
            if count == 0 { return nil }
            buffer += chunk[..<count]
        }
    }
}
