import Configuration
import NIOHPACK
import Platform
import Primitives

/// An HTTP/2 request head, converted to the representation that HTTP/1 requests use.
struct HTTP2Head {
    let request: HTTPRequest
    let contentLength: Int?

    /// Checks size limits, field characters, forbidden fields and the pseudo-header fields (RFC 9113
    /// §8.2 and §8.3), in linear time.
    ///
    /// The strings are unvalidated, so they must be compared as bytes. See `CombiningMarks`.
    static func parse(
        _ headers: HPACKHeaders,
        from peer: IPAddress,
        _ settings: HTTPSettings
    ) throws(HTTPFault) -> HTTP2Head {
        var builder = Builder()
        for (name, value, _) in headers { try builder.add(name, value, settings) }
        guard let method = builder.method, let path = builder.path,
            builder.pseudoHeaders.contains(":scheme")
        else {
            throw .malformed("missing :method, :scheme or :path pseudo-header")
        }
        let (pathRange, queryRange) = try TargetParser.split(builder.head, path)
        let request = HTTPRequest(
            method: method,
            remoteAddress: peer,
            isTLS: true,
            head: builder.head,
            pathRange: pathRange,
            queryRange: queryRange,
            fields: builder.fields
        )
        return HTTP2Head(request: request, contentLength: builder.contentLength)
    }

    private struct Builder {
        var head: [UInt8] = []
        var fields: [HeaderField] = []
        var method: HTTPMethod?
        var path: Range<Int>?
        var contentLength: Int?
        var pseudoHeaders: [String] = []
        private var hasRegularField = false
        private var headerBytes = 0

        mutating func add(
            _ name: String,
            _ value: String,
            _ settings: HTTPSettings
        ) throws(HTTPFault) {
            let isPseudoHeader = name.utf8.first == 0x3a
            let token = name.utf8.dropFirst(isPseudoHeader ? 1 : 0)
            guard !token.isEmpty, token.allSatisfy({ isTokenByte($0) && lowercased($0) == $0 })
            else { throw .malformed("invalid header name") }
            // The name is ASCII, so comparing it as a string is now safe.
            if isPseudoHeader { return try addPseudoHeader(name, value, settings) }
            hasRegularField = true
            switch name {
            case "connection", "keep-alive", "proxy-connection", "transfer-encoding", "upgrade":
                throw .malformed("connection-specific headers are not allowed in HTTP/2")
            case "te" where !value.utf8.elementsEqual("trailers".utf8):
                throw .malformed("the TE header must have the value trailers in HTTP/2")
            default: try addField(name, value, settings)
            }
        }

        private mutating func addPseudoHeader(
            _ name: String,
            _ value: String,
            _ settings: HTTPSettings
        ) throws(HTTPFault) {
            guard !hasRegularField, !pseudoHeaders.contains(name) else {
                throw .malformed("a pseudo-header is repeated or follows a regular header")
            }
            pseudoHeaders.append(name)
            switch name {
            case ":method", ":scheme":
                guard !value.isEmpty, value.utf8.allSatisfy(isTokenByte) else {
                    throw .malformed("invalid :method or :scheme pseudo-header")
                }
                if name == ":method" { method = HTTPMethod(value.utf8) }
            case ":path": try addPath(value, settings)
            case ":authority": try addField("host", value, settings)
            default: throw .malformed("unknown pseudo-header")
            }
        }

        private mutating func addPath(
            _ value: String,
            _ settings: HTTPSettings
        ) throws(HTTPFault) {
            guard value.utf8.count <= settings.limits.requestLineBytes else {
                throw .requestLineTooLong
            }
            guard !value.isEmpty else { throw .malformed("empty :path pseudo-header") }
            path = append(value)
        }

        private mutating func addField(
            _ name: String,
            _ value: String,
            _ settings: HTTPSettings
        ) throws(HTTPFault) {
            // The field counts as much as the equivalent HTTP/1 field line.
            headerBytes += name.utf8.count + value.utf8.count + 4
            guard headerBytes <= settings.limits.headerBytes,
                fields.count < settings.limits.headerCount
            else { throw .headersTooLarge }
            guard value.utf8.allSatisfy({ $0 >= 0x20 && $0 != 0x7f || $0 == 0x09 }) else {
                throw .malformed("a header value contains a control character")
            }
            let field = HeaderField(name: append(name), value: append(value))
            if name == "content-length" {
                guard contentLength == nil, let length = HeadParser.decimal(head[field.value])
                else { throw .malformed("invalid or duplicate Content-Length header") }
                contentLength = length
            }
            fields.append(field)
        }

        private mutating func append(_ text: String) -> Range<Int> {
            let start = head.count
            head.append(contentsOf: text.utf8)
            return start..<head.count
        }
    }

    /// Returns the header fields of a response, with the lower-case names that HTTP/2 requires.
    static func headers(_ response: HTTPResponse, _ context: LoopContext) -> HPACKHeaders {
        var headers = HPACKHeaders()
        let common = context.service.commonHeaders
        headers.reserveCapacity(4 + common.count + response.headers.count)
        headers.add(name: ":status", value: String(response.status))
        headers.add(name: "date", value: context.date)
        headers.add(contentsOf: common)
        if let id = response.requestID {
            headers.add(name: "x-request-id", value: id.description, indexing: .nonIndexable)
        }
        for header in response.headers {
            headers.add(
                name: header.name.lowercased(),
                value: FieldWriter.sanitized(header.value)
            )
        }
        if response.allowsBody, !response.isOpenEnded {
            headers.add(
                name: "content-length",
                value: String(response.bodyCount),
                indexing: .nonIndexable
            )
        }
        return headers
    }
}
