import CNIOLinux
import Glibc

/// An error of the test HTTP clients.
package struct ClientError: Error {
    package var message: String
}

/// A request body that is not JSON, with its content type.
package struct TestFile: Sendable {
    package var type: String
    package var bytes: [UInt8]

    package init(type: String, bytes: [UInt8]) {
        self.type = type
        self.bytes = bytes
    }
}

/// Performs one blocking HTTP/1.1 exchange on a new connection.
package func exchange(
    _ port: Int,
    _ method: String,
    _ path: String,
    _ body: String?,
    token: String?,
    from source: String = "127.0.0.1",
    file: TestFile? = nil,
    fields: [String] = []
) throws -> TestResponse {
    let descriptor = socket(AF_INET, Int32(SOCK_STREAM.rawValue), 0)
    guard descriptor >= 0 else { throw ClientError(message: "no socket") }
    defer { close(descriptor) }
    giveUpAfterHalfAMinute(descriptor)
    func address(_ host: String, _ port: Int) -> sockaddr_in {
        var address = sockaddr_in()
        address.sin_family = sa_family_t(AF_INET)
        address.sin_port = in_port_t(UInt16(port).bigEndian)
        address.sin_addr.s_addr = inet_addr(host)
        return address
    }
    let size = socklen_t(MemoryLayout<sockaddr_in>.size)
    var (own, server) = (address(source, 0), address("127.0.0.1", port))
    let bound = withUnsafePointer(to: &own) {
        $0.withMemoryRebound(to: sockaddr.self, capacity: 1) { bind(descriptor, $0, size) }
    }
    guard bound == 0 else { throw ClientError(message: "no address \(source)") }
    let connected = withUnsafePointer(to: &server) {
        $0.withMemoryRebound(to: sockaddr.self, capacity: 1) { connect(descriptor, $0, size) }
    }
    guard connected == 0 else { throw ClientError(message: "not connected") }
    var request = "\(method) \(path) HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n"
    if let token { request += "Authorization: Bearer \(token)\r\n" }
    for field in fields { request += field + "\r\n" }
    let file = file ?? body.map { TestFile(type: "application/json", bytes: Array($0.utf8)) }
    if let file {
        request += "Content-Type: \(file.type)\r\nContent-Length: \(file.bytes.count)\r\n"
    }
    let bytes = Array((request + "\r\n").utf8) + (file?.bytes ?? [])
    var sent = 0
    while sent < bytes.count {
        let count = bytes[sent...].withUnsafeBytes {
            send(descriptor, $0.baseAddress, $0.count, Int32(MSG_NOSIGNAL))
        }
        guard count > 0 else { break }
        sent += count
    }
    var received: [UInt8] = []
    while receive(from: descriptor, into: &received) {}
    return try response(received)
}

/// Appends the next bytes from a socket. Returns false at the end of the stream or on an error.
func receive(from descriptor: Int32, into received: inout [UInt8]) -> Bool {
    // Unoptimized code would fill an initialized buffer byte by byte.
    let bytes = [UInt8](unsafeUninitializedCapacity: 65_536) { buffer, count in
        count = max(0, recv(descriptor, buffer.baseAddress, buffer.count, 0))
    }
    received += bytes
    return !bytes.isEmpty
}

/// Sets a 30-second receive timeout, so that a server that never responds fails the test instead of
/// hanging it.
func giveUpAfterHalfAMinute(_ descriptor: Int32) {
    var limit = timeval(tv_sec: 30, tv_usec: 0)
    setsockopt(
        descriptor,
        SOL_SOCKET,
        SO_RCVTIMEO,
        &limit,
        socklen_t(MemoryLayout<timeval>.size)
    )
}

private func response(_ bytes: [UInt8]) throws -> TestResponse {
    let end = Array("\r\n\r\n".utf8)
    guard
        let start = bytes.indices.first(where: {
            $0 + 4 <= bytes.count && bytes[$0] == 13 && Array(bytes[$0..<$0 + 4]) == end
        })
    else { throw ClientError(message: "no answer") }
    let head = String(decoding: bytes[..<start], as: UTF8.self)
    let parts = head.split(separator: " ", maxSplits: 2)
    guard parts.count >= 2, let status = Int(parts[1]) else {
        throw ClientError(message: "no status")
    }
    return TestResponse(status: status, head: head, body: Array(bytes[(start + 4)...]))
}
