import Configuration
import HTTPService
import NIOCore
import NIOEmbedded
import Primitives
import Synchronization

/// Sends frames to Warbler's HTTP/2 connection handler, after a valid connection preface.
///
/// The codec's own validation is off, so every request that reaches a route is checked against the
/// limits and against RFC 9113 §8.
enum HTTP2Target {
    private static let preface =
        Array("PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n".utf8) + [0, 0, 0, 4, 0, 0, 0, 0, 0]

    static func check(_ input: [UInt8]) throws {
        for size in input.pieceSizes + [input.count + 1] {
            for request in try serve(input.pieces(of: size)) { try validate(request) }
        }
    }

    private static func validate(_ request: HTTPRequest) throws {
        let settings = HTTPTarget.settings
        try require(request.body.count <= settings.limits.bodyBytes, "The body is limited")
        try require(request.headerCount <= settings.limits.headerCount, "The headers are limited")
        try require(request.header("transfer-encoding") == nil, "Only frames delimit the body")
        for length in request.headerValues("content-length") {
            try requireEqual(Int(length), request.body.count, "The body has the declared length")
        }
        for header in request.headers {
            let (name, value) = (header.name.utf8, Array(header.value.utf8))
            try require(
                name.allSatisfy { (0x21...0x7E).contains($0) && !(0x3A...0x5D).contains($0) },
                "A name is a token in lower case"
            )
            try require(!value.contains { [0, 10, 13].contains($0) }, "A value is one line")
            try require(!CombiningMarks.exceedLimit(in: value[...]), "A value is cheap to compare")
        }
    }

    /// Returns the requests that reach a route.
    private static func serve(_ pieces: [ArraySlice<UInt8>]) throws -> [HTTPRequest] {
        let requests = Mutex<[HTTPRequest]>([])
        let route = HTTPRoute { request, responder in
            requests.withLock { $0.append(request) }
            // The largest of these responses exceed the initial flow control window.
            let body = [UInt8](repeating: 0, count: request.body.count * 1_000)
            responder.respond(HTTPResponse(status: 200, headers: [], body: body))
        }
        var router = Router<HTTPRoute>()
        for method in HTTPMethod.allCases where method != .other {
            router.add(method, "/{path...}", route)
        }
        let channel = EmbeddedChannel()
        defer { _ = try? channel.finish() }
        channel.connect(to: try SocketAddress(ipAddress: "127.0.0.1", port: 1), promise: nil)
        try HTTPServer.serve(
            on: channel,
            isHTTP2: true,
            settings: HTTPTarget.settings,
            router: router
        ) { _ in }
        for piece in [preface[...]] + pieces where channel.isActive {
            try channel.writeInbound(ByteBuffer(bytes: piece))
            channel.embeddedEventLoop.run()
        }
        return requests.withLock { $0 }
    }
}
