import CNIOLinux
import Glibc

/// A blocking HTTP/1.1 keep-alive connection. It is not thread-safe.
package final class TestConnection {
    private let port: Int
    private var descriptor: Int32 = -1
    private var received: [UInt8] = []

    package init(_ port: Int) { self.port = port }

    deinit { if descriptor >= 0 { close(descriptor) } }

    /// Sends a request and returns the response. Throws if the server resets the connection or
    /// closes it without responding.
    package func ask(
        _ method: String,
        _ path: String,
        _ body: [UInt8]?,
        token: String?
    ) throws -> (status: Int, body: [UInt8]) {
        if descriptor < 0 { try open() }
        var head = "\(method) \(path) HTTP/1.1\r\nHost: localhost\r\n"
        if let token { head += "Authorization: Bearer \(token)\r\n" }
        if let body { head += "Content-Length: \(body.count)\r\n" }
        send(Array((head + "\r\n").utf8) + (body ?? []))
        let response = try read()
        if response.closes {
            close(descriptor)
            descriptor = -1
            received = []
        }
        return (response.status, response.body)
    }

    private func open() throws {
        descriptor = socket(AF_INET, Int32(SOCK_STREAM.rawValue), 0)
        giveUpAfterHalfAMinute(descriptor)
        var address = sockaddr_in()
        address.sin_family = sa_family_t(AF_INET)
        address.sin_port = in_port_t(UInt16(port).bigEndian)
        address.sin_addr.s_addr = UInt32(0x7F00_0001).bigEndian
        let connected = withUnsafePointer(to: &address) {
            $0.withMemoryRebound(to: sockaddr.self, capacity: 1) {
                connect(descriptor, $0, socklen_t(MemoryLayout<sockaddr_in>.size))
            }
        }
        guard connected == 0 else { throw ClientError(message: "not connected") }
        var one: Int32 = 1
        setsockopt(
            descriptor,
            Int32(IPPROTO_TCP),
            TCP_NODELAY,
            &one,
            socklen_t(MemoryLayout<Int32>.size)
        )
    }

    private func send(_ bytes: [UInt8]) {
        var sent = 0
        while sent < bytes.count {
            let count = bytes[sent...].withUnsafeBytes {
                Glibc.send(descriptor, $0.baseAddress, $0.count, Int32(MSG_NOSIGNAL))
            }
            // The server may stop reading a body that it rejects. The response can still be read.
            guard count > 0 else { return }
            sent += count
        }
    }

    private func read() throws -> (status: Int, body: [UInt8], closes: Bool) {
        var end = try headEnd()
        let head = String(decoding: received[..<end], as: UTF8.self).lowercased()
        let parts = head.split(separator: " ", maxSplits: 2)
        guard parts.count >= 2, let status = Int(parts[1]) else {
            throw ClientError(message: "no status: \(head)")
        }
        // Searching by characters would take longer than the server needs for the request.
        let (count, closes) = head.withCString { text -> (Int, Bool) in
            let name = "\r\ncontent-length:"
            let count = strstr(text, name).map { atol($0 + name.utf8.count) }
            return (count ?? 0, strstr(text, "connection: close") != nil)
        }
        end += 4
        while received.count < end + count { try fill() }
        let body = Array(received[end..<end + count])
        received.removeFirst(end + count)
        return (status, body, closes)
    }

    private func headEnd() throws -> Int {
        var searched = 0
        while true {
            var index = searched
            while index + 4 <= received.count {
                if received[index] == 13, received[index + 1] == 10, received[index + 2] == 13,
                    received[index + 3] == 10
                {
                    return index
                }
                index += 1
            }
            searched = max(0, received.count - 3)
            try fill()
        }
    }

    private func fill() throws {
        guard receive(from: descriptor, into: &received) else {
            throw ClientError(message: "the connection broke: \(errno)")
        }
    }
}
