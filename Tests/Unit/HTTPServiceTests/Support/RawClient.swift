import Glibc
import NIOCore

/// A client that sends exactly the given bytes over a blocking loopback socket.
final class RawClient {
    private let descriptor: Int32
    private var buffered: [UInt8] = []
    private(set) var isAtEnd = false

    /// Connects to a loopback port.
    ///
    /// - Parameter receiveBufferBytes: The size of the socket's receive buffer. A small value
    ///   simulates a slow reader.
    init(port: Int, from source: String = "127.0.0.1", receiveBufferBytes: Int32? = nil) throws {
        descriptor = socket(AF_INET, Int32(SOCK_STREAM.rawValue), 0)
        var timeout = timeval(tv_sec: 10, tv_usec: 0)
        let timeoutSize = socklen_t(MemoryLayout<timeval>.size)
        setsockopt(descriptor, SOL_SOCKET, SO_RCVTIMEO, &timeout, timeoutSize)
        setsockopt(descriptor, SOL_SOCKET, SO_SNDTIMEO, &timeout, timeoutSize)
        if var bytes = receiveBufferBytes {
            setsockopt(descriptor, SOL_SOCKET, SO_RCVBUF, &bytes, 4)
        }
        let bound = try SocketAddress(ipAddress: source, port: 0).withSockAddr {
            bind(descriptor, $0, socklen_t($1))
        }
        guard bound == 0 else { throw Failure(what: "bind", code: errno) }
        let connected = try SocketAddress(ipAddress: "127.0.0.1", port: port).withSockAddr {
            connect(descriptor, $0, socklen_t($1))
        }
        guard connected == 0 else { throw Failure(what: "connect", code: errno) }
    }

    struct Failure: Error {
        let what: String
        let code: Int32
    }

    deinit { Glibc.close(descriptor) }

    func send(_ text: String) throws { try send(Array(text.utf8)) }

    func send(_ bytes: [UInt8]) throws {
        var sent = 0
        while sent < bytes.count {
            let count = bytes[sent...].withUnsafeBytes {
                Glibc.send(descriptor, $0.baseAddress, $0.count, Int32(MSG_NOSIGNAL))
            }
            guard count > 0 else { throw Failure(what: "send", code: errno) }
            sent += count
        }
    }

    /// Closes only the sending side of the connection.
    func shutdownSending() { shutdown(descriptor, Int32(SHUT_WR)) }

    /// Aborts the connection with a TCP reset.
    func reset() {
        var linger = linger(l_onoff: 1, l_linger: 0)
        setsockopt(
            descriptor,
            SOL_SOCKET,
            SO_LINGER,
            &linger,
            socklen_t(MemoryLayout.size(ofValue: linger))
        )
        // Connecting to `AF_UNSPEC` resets the connection immediately, even if this object stays
        // alive.
        var unspecified = sockaddr()
        unspecified.sa_family = sa_family_t(AF_UNSPEC)
        connect(descriptor, &unspecified, socklen_t(MemoryLayout.size(ofValue: unspecified)))
    }

    /// Reads more bytes into the buffer. Returns `false` at the end of the stream, and throws after
    /// ten seconds without data.
    private func fill() throws -> Bool {
        var chunk = [UInt8](repeating: 0, count: 64 * 1024)
        let count = recv(descriptor, &chunk, chunk.count, 0)
        guard count >= 0 else {
            if errno == ECONNRESET {
                isAtEnd = true
                return false
            }
            throw Failure(what: "receive", code: errno)
        }
        isAtEnd = count == 0
        buffered += chunk[..<count]
        return count > 0
    }

    struct Response {
        let status: Int
        let head: String
        let body: [UInt8]
        var text: String { String(decoding: body, as: UTF8.self) }

        func header(_ name: String) -> String? {
            for line in head.split(separator: "\r\n").dropFirst() {
                let parts = line.split(separator: ":", maxSplits: 1)
                guard parts.count == 2, parts[0].lowercased() == name.lowercased() else { continue }
                return String(parts[1].drop { $0 == " " })
            }
            return nil
        }
    }

    /// Reads the next response. Returns `nil` if the server closes the connection first.
    func response(hasBody: Bool = true) throws -> Response? {
        var end = headEnd()
        while end == nil {
            guard try fill() else { return nil }
            end = headEnd()
        }
        guard let end else { return nil }
        let head = String(decoding: buffered[..<end], as: UTF8.self)
        buffered.removeFirst(end)
        let status = Int(head.dropFirst(9).prefix(3)) ?? 0
        var response = Response(status: status, head: head, body: [])
        guard hasBody, let length = response.header("content-length").flatMap({ Int($0) }) else {
            return response
        }
        while buffered.count < length { guard try fill() else { return nil } }
        response = Response(status: status, head: head, body: Array(buffered[..<length]))
        buffered.removeFirst(length)
        return response
    }

    private func headEnd() -> Int? {
        guard buffered.count >= 4 else { return nil }
        for index in 0...(buffered.count - 4)
        where buffered[index..<(index + 4)].elementsEqual("\r\n\r\n".utf8) { return index + 4 }
        return nil
    }

    /// Returns whether the server closes the connection within ten seconds without sending more
    /// data.
    func closes() throws -> Bool {
        while !isAtEnd { guard try fill() else { break } }
        return isAtEnd && buffered.isEmpty
    }
}
