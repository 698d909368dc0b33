package import Primitives

/// An HTTP request, including its body unless the route streams it. Handlers may retain and share
/// this value.
///
/// The head is stored as the received bytes, or as equivalent bytes for HTTP/2. Fields are decoded
/// on demand, so a handler pays only for those that it reads.
package struct HTTPRequest: Sendable {
    package let method: HTTPMethod
    /// The client's address, as reported by trusted proxies if there are any.
    package internal(set) var remoteAddress: IPAddress
    /// Whether the client's connection uses TLS, as reported by a trusted proxy if there is one.
    package internal(set) var isTLS: Bool
    /// The route's template, as in the access log.
    package internal(set) var template = ""
    package internal(set) var parameters = PathParameters()
    package var body: [UInt8] = []
    /// The streamed body, or nil if the request has no body or the route does not stream it.
    package internal(set) var incoming: IncomingBody?

    let head: [UInt8]
    let pathRange: Range<Int>
    let queryRange: Range<Int>
    let fields: [HeaderField]

    /// The path as sent, percent-encoded, without the query.
    package var pathBytes: ArraySlice<UInt8> { head[pathRange] }
    package var path: String { String(decoding: pathBytes, as: UTF8.self) }
    /// The query as sent, without its question mark.
    package var queryBytes: ArraySlice<UInt8> { head[queryRange] }
    package var headerCount: Int { fields.count }

    /// All header fields in the order received. This copies every field; prefer `header(_:)`.
    package var headers: [HTTPHeader] {
        fields.map {
            HTTPHeader(
                String(decoding: head[$0.name], as: UTF8.self),
                String(decoding: head[$0.value], as: UTF8.self)
            )
        }
    }

    /// Returns the first value of a header field, or nil. `name` must be in lower case.
    package func header(_ name: StaticString) -> String? {
        headerBytes(name).map { String(decoding: $0, as: UTF8.self) }
    }

    /// Returns the bytes of a header field's first value, without surrounding whitespace.
    package func headerBytes(_ name: StaticString) -> ArraySlice<UInt8>? {
        for field in fields where field.isNamed(name, in: head) { return head[field.value] }
        return nil
    }

    /// Returns all values of a header field in the order received.
    package func headerValues(_ name: StaticString) -> [String] {
        fields.lazy.filter { $0.isNamed(name, in: head) }
            .map { String(decoding: head[$0.value], as: UTF8.self) }
    }

    /// Returns whether the `Host` header names a host, with any port. `host` must be in lower case.
    package func isAddressed(to host: String) -> Bool {
        guard let value = headerBytes("host") else { return false }
        let name =
            value.first == 0x5B
            ? value.dropFirst().prefix { $0 != 0x5D } : value.prefix { $0 != 0x3A }
        return name.dropLast(name.last == 0x2E ? 1 : 0).elementsEqual(host.utf8) {
            lowercased($0) == $1
        }
    }

    /// The token of `Authorization: Bearer …`, or nil. The scheme is case-insensitive.
    package var bearerToken: String? {
        bearerTokenRange.map { String(decoding: head[$0], as: UTF8.self) }
    }

    /// Whether `bearerToken` is not nil. This does not copy the token.
    package var hasBearerToken: Bool { bearerTokenRange != nil }

    private var bearerTokenRange: Range<Int>? {
        guard let value = fields.first(where: { $0.isNamed("authorization", in: head) })?.value,
            value.count > 7
        else { return nil }
        var start = value.lowerBound
        for byte in "bearer ".utf8 {
            guard head[start] | 0x20 == byte else { return nil }
            start += 1
        }
        while start < value.upperBound, head[start] == 0x20 { start += 1 }
        return start < value.upperBound ? start..<value.upperBound : nil
    }

    /// Returns the first value of a query item, with `+` decoded as a space. Returns nil if the
    /// item is absent or is not percent-encoded UTF-8.
    package func query(_ name: String) -> String? {
        Query(queryBytes).first(name)
    }

    /// Every query item, decoded, in order; items that are not percent-encoded UTF-8 are left out.
    package var queryItems: [(name: String, value: String)] { Query(queryBytes).items }

    /// The decoded items of an `application/x-www-form-urlencoded` body.
    ///
    /// - Throws: `HTTPFault.tooManyCombiningMarks` if a name or a value exceeds the limit.
    package var formItems: [(name: String, value: String)] {
        get throws(HTTPFault) {
            let form = Query(body[...])
            guard !form.hasTooManyCombiningMarks else { throw .tooManyCombiningMarks }
            return form.items
        }
    }

    /// Whether a header or a query item exceeds `CombiningMarks.runLimit`.
    var hasTooManyCombiningMarks: Bool {
        CombiningMarks.exceedLimit(in: head[...]) || Query(queryBytes).hasTooManyCombiningMarks
    }
}

/// The byte ranges of one field's name and value in a request head.
struct HeaderField: Sendable {
    private let nameStart, valueStart: UInt32
    private let nameCount, valueCount: UInt32

    init(name: Range<Int>, value: Range<Int>) {
        nameStart = UInt32(truncatingIfNeeded: name.lowerBound)
        nameCount = UInt32(truncatingIfNeeded: name.count)
        valueStart = UInt32(truncatingIfNeeded: value.lowerBound)
        valueCount = UInt32(truncatingIfNeeded: value.count)
    }

    var name: Range<Int> { Int(nameStart)..<Int(nameStart) + Int(nameCount) }
    var value: Range<Int> { Int(valueStart)..<Int(valueStart) + Int(valueCount) }

    func isNamed(_ wanted: StaticString, in head: [UInt8]) -> Bool {
        guard Int(nameCount) == wanted.utf8CodeUnitCount else { return false }
        let wantedBytes = UnsafeBufferPointer(start: wanted.utf8Start, count: Int(nameCount))
        return head.withUnsafeBufferPointer { head in
            let start = Int(nameStart)
            for index in 0..<wantedBytes.count {
                guard lowercased(head[start + index]) == wantedBytes[index] else { return false }
            }
            return true
        }
    }
}

/// Lower-cases an ASCII character and leaves other bytes unchanged.
@inline(__always)
func lowercased(_ byte: UInt8) -> UInt8 {
    byte &- 0x41 < 26 ? byte | 0x20 : byte
}
