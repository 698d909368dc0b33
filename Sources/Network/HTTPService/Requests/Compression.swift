import CZlib

/// The gzip compression of large responses.
enum ResponseCompression {
    /// The smallest body that is compressed. Smaller bodies need only a few packets either way.
    static let bytesMin = 4 * 1024 + 1
    /// The largest body that is compressed on an event loop, where it delays other connections.
    /// Larger responses come from other threads.
    static let bytesMaxOnLoop = 16 * 1024
    /// The fastest level, because compression delays both this request and others that need the
    /// thread.
    static let level: Int32 = 1

    /// Returns the compressed bytes, or nil if compression does not reduce the size.
    static func gzip(_ bytes: [UInt8]) -> [UInt8]? {
        // Only the compressed bytes are retained, because the response may wait for a slow client.
        withUnsafeTemporaryAllocation(of: UInt8.self, capacity: bytes.count) { room in
            let count = bytes.withUnsafeBytes {
                WGZ_pack($0.baseAddress, $0.count, room.baseAddress, room.count, level)
            }
            return count == 0 ? nil : Array(room[..<count])
        }
    }
}

extension HTTPResponse {
    /// Whether this is a large, buffered JSON response that allows compression. An ETag or a range
    /// refers to the uncompressed bytes and rules it out.
    private var isCompressible: Bool {
        guard allowsCompression, source == nil, body.count >= ResponseCompression.bytesMin,
            allowsBody, status != 206
        else { return false }
        var isText = false
        for header in headers {
            switch header.name.lowercased() {
            case "content-type": isText = header.value.hasPrefix("application/json")
            case "content-encoding", "content-range", "etag": return false
            default: break
            }
        }
        return isText
    }

    /// Returns the response, compressed if it is eligible and the client accepts gzip.
    ///
    /// - Parameter isOnLoop: Whether the caller runs on an event loop.
    func compressed(for exchange: Exchange, isOnLoop: Bool) -> HTTPResponse {
        guard isCompressible else { return self }
        var response = self
        response.headers.append(HTTPHeader("Vary", "Accept-Encoding"))
        guard !isOnLoop || body.count <= ResponseCompression.bytesMaxOnLoop, exchange.acceptsGzip,
            let compressed = ResponseCompression.gzip(body)
        else { return response }
        response.headers.append(HTTPHeader("Content-Encoding", "gzip"))
        response.body = compressed
        return response
    }
}

extension HTTPRequest {
    /// The value of the `Accept-Encoding` header.
    var acceptEncoding: [UInt8]? {
        // This runs on an event loop before authentication, and no real client sends a longer
        // value.
        guard let acceptEncoding = headerBytes("accept-encoding"), acceptEncoding.count <= 256
        else { return nil }
        return Array(acceptEncoding)
    }
}

extension ResponseCompression {
    /// Returns whether an `Accept-Encoding` value permits gzip (RFC 9110 §12.5.3).
    static func acceptsGzip(_ acceptEncoding: [UInt8]) -> Bool {
        var acceptsAny = false
        for coding in acceptEncoding.split(separator: 0x2c) {
            let parts = coding.split(separator: 0x3b).map { part in
                part.filter { $0 != 0x20 && $0 != 0x09 }
            }
            let isRefused = parts.dropFirst().contains { weight in
                weight.count > 2 && equalsLowercased(weight[..<2], "q=")
                    && weight.dropFirst(2).allSatisfy { $0 == 0x30 || $0 == 0x2e }
            }
            guard let name = parts.first?[...] else { continue }
            if equalsLowercased(name, "gzip") { return !isRefused }
            if name.elementsEqual("*".utf8) { acceptsAny = !isRefused }
        }
        return acceptsAny
    }
}
