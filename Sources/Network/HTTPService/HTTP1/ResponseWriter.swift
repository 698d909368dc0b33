import NIOCore
import Platform

/// A serialiser for the head of an HTTP/1.1 response.
enum ResponseWriter {
    /// Returns a buffer that contains the status line and header fields.
    ///
    /// - Parameter fixedFields: The serialised `Date` and common fields.
    /// - Parameter bodyCapacity: The number of body bytes that the caller will append.
    static func head(
        _ response: HTTPResponse,
        keepsAlive: Bool,
        fixedFields: [UInt8],
        bodyCapacity: Int,
        _ allocator: ByteBufferAllocator
    ) -> ByteBuffer {
        var capacity = 160 + fixedFields.count + bodyCapacity
        for header in response.headers {
            capacity += header.name.utf8.count + header.value.utf8.count + 4
        }
        var buffer = allocator.buffer(capacity: capacity)
        writeStatusLine(response.status, to: &buffer)
        buffer.writeBytes(fixedFields)
        if let id = response.requestID {
            buffer.writeStaticString("X-Request-ID: ")
            buffer.writeString(id.description)
            buffer.writeStaticString("\r\n")
        }
        for header in response.headers { FieldWriter.write(header, to: &buffer) }
        if response.allowsBody, !response.isOpenEnded {
            buffer.writeStaticString("Content-Length: ")
            buffer.writeString(String(response.bodyCount))
            buffer.writeStaticString("\r\n")
        } else if response.status == 205 {
            buffer.writeStaticString("Content-Length: 0\r\n")
        }
        if !keepsAlive { buffer.writeStaticString("Connection: close\r\n") }
        buffer.writeStaticString("\r\n")
        return buffer
    }

    private static func writeStatusLine(_ status: Int, to buffer: inout ByteBuffer) {
        guard status != 200 else {
            buffer.writeStaticString("HTTP/1.1 200 OK\r\n")
            return
        }
        buffer.writeStaticString("HTTP/1.1 ")
        buffer.writeString(String(status))
        buffer.writeStaticString(" ")
        buffer.writeStaticString(HTTPResponse.reason(of: status))
        buffer.writeStaticString("\r\n")
    }
}
