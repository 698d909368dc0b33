import Configuration
import HTTPService
import NIOCore
import NIOEmbedded
import NIOHTTP1
import Synchronization

/// Compares Warbler's HTTP/1 connection handler with NIOHTTP1's decoder, which wraps llhttp.
///
/// If a proxy and the server find different requests in the same bytes, a client can smuggle a
/// request past the proxy. Warbler may reject more than llhttp does. Every request that Warbler
/// accepts must be the same for llhttp, except as `isPermittedDifference` describes.
enum HTTPTarget {
    private struct Request: Equatable {
        var method: HTTPMethod
        var path: String
        var query: String
        var headers: [[String]]
        var body: [UInt8] = []
    }

    private struct Response: Equatable {
        var method: HTTPMethod
        /// Nil if the server responded without calling a route, as it does for `OPTIONS`.
        var request: Request?
    }

    /// The responses to the bytes of one connection, and whether the connection remained open.
    private struct Outcome: Equatable {
        var responses: [Response]
        var isOpen: Bool
    }

    static func check(_ input: [UInt8]) throws {
        let outcome = try serve([input[...]])
        for size in input.pieceSizes {
            try requireEqual(try serve(input.pieces(of: size)), outcome, "Pieces of \(size) bytes")
        }

        // The last response on a closed connection can be a rejection.
        var accepted = outcome.responses
        if !outcome.isOpen, accepted.last?.request == nil { _ = accepted.popLast() }
        let (reference, error) = try decodeWithNIO(input)
        for (response, expected) in zip(accepted, reference) {
            try requireEqual(response.method, expected.method, "Warbler (left) agrees with llhttp")
            guard let request = response.request else { continue }
            try requireEqual(request, expected, "Warbler (left) agrees with llhttp")
        }
        if let extra = accepted.dropFirst(reference.count).first {
            try require(
                isPermittedDifference(extra, error, previous: reference.last, input),
                "llhttp does not accept request \(reference.count): \(String(describing: error))"
            )
        } else if outcome.isOpen {
            try requireEqual(accepted.count, reference.count, "Warbler responds to every request")
        }
    }

    /// Returns whether llhttp may stop before a request that Warbler accepts.
    ///
    /// In all these cases llhttp returns no request at all, never a different one.
    private static func isPermittedDifference(
        _ response: Response,
        _ error: HTTPParserError?,
        previous: Request?,
        _ input: [UInt8]
    ) -> Bool {
        // llhttp has a fixed list of methods. Warbler accepts any token and calls no route for it.
        if response.method == .other { return true }
        let lowercased = input.map { (0x41...0x5A).contains($0) ? $0 | 0x20 : $0 }
        func contains(_ text: String) -> Bool { lowercased.firstRange(of: text.utf8) != nil }
        switch error {
        // NIO stops decoding after `CONNECT` or a request to upgrade. Warbler switches no protocols.
        case nil: return previous?.method == .other || previous != nil && contains("\nupgrade:")
        // llhttp validates the authority of an absolute target. Warbler ignores the authority.
        case .invalidURL: return contains("://")
        // llhttp also obeys `close` in the nonstandard `Proxy-Connection` field and in a trailer.
        case .closedConnection: return contains("proxy-connection:") || contains("chunked")
        // llhttp rejects a tab after the value of `Content-Length` or `Transfer-Encoding`, although
        // RFC 9112 §5 allows it.
        case .invalidContentLength, .unknown: return contains("\t")
        default: return false
        }
    }

    // MARK: Warbler

    /// Limits that short inputs can reach.
    static let settings: HTTPSettings = {
        var settings = HTTPSettings()
        settings.limits.requestLineBytes = 100
        settings.limits.headerBytes = 200
        settings.limits.headerCount = 8
        settings.limits.bodyBytes = 100
        return settings
    }()

    private static func serve(_ pieces: [ArraySlice<UInt8>]) throws -> Outcome {
        let responses = Mutex<[Response]>([])
        let handled = Mutex<Request?>(nil)
        let route = HTTPRoute { request, responder in
            handled.withLock { $0 = summary(of: request) }
            responder.respond(HTTPResponse(status: 204))
        }
        var router = Router<HTTPRoute>()
        for method in HTTPMethod.allCases where method != .other {
            router.add(method, "/{path...}", route)
        }

        let channel = EmbeddedChannel()
        try HTTPServer.serve(on: channel, isHTTP2: false, settings: settings, router: router) {
            record in
            let request = handled.withLock { $0.take() }
            responses.withLock { $0.append(Response(method: record.method, request: request)) }
        }
        for piece in pieces { try channel.writeInbound(ByteBuffer(bytes: piece)) }
        // Pipelined requests await their turns, and a closed channel releases its handlers in a task.
        channel.embeddedEventLoop.advanceTime(by: .seconds(10))
        let isOpen = (try? channel.finish(acceptAlreadyClosed: false)) != nil
        return Outcome(responses: responses.withLock { $0 }, isOpen: isOpen)
    }

    private static func summary(of request: HTTPRequest) -> Request {
        // Decoding these values must not crash.
        _ = (request.queryItems, try? request.formItems, request.bearerToken)
        return Request(
            method: request.method,
            path: request.path,
            query: String(decoding: request.queryBytes, as: UTF8.self),
            headers: request.headers.map { [$0.name, $0.value] },
            body: request.body
        )
    }

    // MARK: llhttp

    /// Returns the complete requests before the first error, and that error.
    private static func decodeWithNIO(_ input: [UInt8]) throws -> ([Request], HTTPParserError?) {
        let channel = EmbeddedChannel()
        defer { _ = try? channel.finish() }
        try channel.pipeline.syncOperations.addHandler(ByteToMessageHandler(HTTPRequestDecoder()))
        var failure: HTTPParserError?
        do {
            try channel.writeInbound(ByteBuffer(bytes: input))
        } catch let error as HTTPParserError {
            failure = error
        }

        var requests: [Request] = []
        var current: Request?
        while let part = try channel.readInbound(as: HTTPServerRequestPart.self) {
            switch part {
            case .head(let head): current = summary(of: head)
            case .body(let buffer): current?.body += buffer.readableBytesView
            // Warbler discards trailer fields.
            case .end: if let current { requests.append(current) }
            }
        }
        return (requests, failure)
    }

    private static func summary(of head: HTTPRequestHead) -> Request {
        var target = head.uri[...]
        // Warbler ignores the scheme and the authority of an absolute target.
        if target.first != "/" {
            target = target.drop { $0 != "/" }.dropFirst(2).drop { $0 != "/" && $0 != "?" }
        }
        return Request(
            method: HTTPMethod(head.method.rawValue.utf8),
            path: String(target.prefix { $0 != "?" }),
            query: String(target.drop { $0 != "?" }.dropFirst()),
            headers: head.headers.map { [$0.name, trimmingEnd($0.value)] }
        )
    }

    /// Removes trailing whitespace, which llhttp keeps although RFC 9110 §5.5 excludes it.
    private static func trimmingEnd(_ value: String) -> String {
        var bytes = Array(value.utf8)
        while bytes.last == 0x20 || bytes.last == 0x09 { bytes.removeLast() }
        return String(decoding: bytes, as: UTF8.self)
    }

    private typealias HTTPMethod = HTTPService.HTTPMethod
}
