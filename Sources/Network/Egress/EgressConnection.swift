import NIOCore
import NIOHTTP1
import Primitives
import Synchronization

/// The path of a connection, after the SSRF checks. Only requests with the same route share a
/// connection.
struct EgressRoute: Hashable, Sendable {
    let isSecure: Bool
    /// The host and port of the URL, for which TLS verifies the certificate.
    let authority: String
    /// The address and port of the server or of the proxy.
    let address: IPAddress
    let port: Int
    /// The host and port to request from the proxy, or nil for a direct connection.
    let proxyTarget: String?
}

/// One attempt to send a request on a connection.
final class EgressAttempt: Sendable {
    let request: EgressRequest
    let call: EgressCall
    let responseBytesMax: Int
    /// Sends the request on another connection. It is nil unless the connection is reused.
    let retry: (@Sendable () -> Void)?
    let isSent = Atomic(false)
    /// Whether the connection has become available to other requests.
    let isReleased = Atomic(false)

    init(
        _ request: EgressRequest,
        _ call: EgressCall,
        responseBytesMax: Int,
        retry: (@Sendable () -> Void)? = nil
    ) {
        self.request = request
        self.call = call
        self.responseBytesMax = responseBytesMax
        self.retry = retry
    }
}

/// The open connections that currently carry no request.
final class IdleConnections: Sendable {
    private static let countMax = 64
    private let all = Mutex<[(route: EgressRoute, channel: any Channel)]>([])

    func add(_ channel: any Channel, _ route: EgressRoute) {
        let oldest = all.withLock { all -> (any Channel)? in
            all.append((route, channel))
            return all.count > Self.countMax ? all.removeFirst().channel : nil
        }
        oldest?.close(promise: nil)
    }

    func take(_ route: EgressRoute) -> (any Channel)? {
        all.withLock { all -> (any Channel)? in
            all.removeAll { !$0.channel.isActive }
            guard let index = all.lastIndex(where: { $0.route == route }) else { return nil }
            return all.remove(at: index).channel
        }
    }
}

/// A channel handler that sends one request at a time and collects the response.
final class EgressConnection: ChannelInboundHandler {
    typealias InboundIn = HTTPClientResponsePart

    /// Many servers close an idle connection after 5 seconds.
    private static let idleSeconds: Int64 = 4

    private let route: EgressRoute
    private let proxyAuthorization: String?
    private let idle: IdleConnections
    private var idleTimeout: Scheduled<Void>?
    private var attempt: EgressAttempt?
    private var head: HTTPResponseHead?
    private var received = 0
    private var body: [UInt8] = []

    init(_ route: EgressRoute, proxyAuthorization: String?, idle: IdleConnections) {
        self.route = route
        self.proxyAuthorization = proxyAuthorization
        self.idle = idle
    }

    /// Sends a request. The caller must be on the channel's event loop.
    static func send(_ attempt: EgressAttempt, on channel: any Channel) {
        attempt.call.whenFinished {
            if !attempt.isReleased.load(ordering: .acquiring) { channel.close(promise: nil) }
        }
        guard !attempt.call.isFinished else { return }
        do {
            try channel.pipeline.syncOperations.handler(type: EgressConnection.self)
                .begin(attempt, on: channel)
        } catch { attempt.call.fail(error) }
    }

    private func begin(_ attempt: EgressAttempt, on channel: any Channel) {
        idleTimeout?.cancel()
        self.attempt = attempt
        let request = attempt.request
        var head = HTTPRequestHead(version: .http1_1, method: .GET, uri: request.url.path)
        head.headers = ["Host": request.url.authority, "User-Agent": "Warbler"]
        if !request.reusesConnection { head.headers.add(name: "Connection", value: "close") }
        // Proxies forward plain HTTP themselves, and often refuse a tunnel for it.
        if !route.isSecure, let target = route.proxyTarget {
            head.uri = "http://" + target + request.url.path
            head.headers.replaceOrAdd(name: "Host", value: target)
            if let proxyAuthorization {
                head.headers.add(name: "Proxy-Authorization", value: proxyAuthorization)
            }
        }
        for (name, value) in request.headers { head.headers.add(name: name, value: value) }
        switch request.method {
        case .get: channel.write(HTTPClientRequestPart.head(head), promise: nil)
        case .post(let content, let type), .put(let content, let type):
            if case .put = request.method { head.method = .PUT } else { head.method = .POST }
            head.headers.add(name: "Content-Type", value: type)
            head.headers.add(name: "Content-Length", value: String(content.count))
            channel.write(HTTPClientRequestPart.head(head), promise: nil)
            let bytes = channel.allocator.buffer(bytes: content)
            channel.write(HTTPClientRequestPart.body(.byteBuffer(bytes)), promise: nil)
        }
        channel.writeAndFlush(HTTPClientRequestPart.end(nil)).whenSuccess {
            attempt.isSent.store(true, ordering: .relaxed)
            request.whenSent?()
        }
    }

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        guard let attempt else { return context.close(promise: nil) }
        switch unwrapInboundIn(data) {
        case .head(let head):
            // The decoder only copies the values, but the callers compare them.
            if head.headers.contains(where: {
                CombiningMarks.exceedLimit(in: ArraySlice($0.value.utf8))
            }) {
                self.attempt = nil
                let reason = "a response header contains \(CombiningMarks.violation)"
                return attempt.call.end(.failure(.unreachable(reason)))
            }
            self.head = head
            if head.status.code == 407, route.proxyTarget != nil {
                attempt.call.end(.failure(ProxyTunnel.refusal(status: 407)))
            }
        case .body(let part):
            received += part.readableBytes
            guard received <= attempt.responseBytesMax else {
                guard attempt.request.truncatesBody, let head else {
                    return attempt.call.end(.failure(.tooLarge))
                }
                body += part.readableBytesView.prefix(attempt.responseBytesMax - body.count)
                return attempt.call.end(.success(makeResponse(head)))
            }
            if head?.status.code == 200, let onBodyChunk = attempt.request.onBodyChunk {
                attempt.call.hasReceivedData.store(true, ordering: .relaxed)
                onBodyChunk(Array(part.readableBytesView))
            } else {
                body += part.readableBytesView
            }
        case .end: finish(attempt, on: context.channel)
        }
    }

    private func makeResponse(_ head: HTTPResponseHead) -> EgressResponse {
        let headers = Dictionary(head.headers.map { ($0.name.lowercased(), $0.value) }) {
            first,
            _ in first
        }
        return EgressResponse(status: Int(head.status.code), headers: headers, body: body)
    }

    private func finish(_ finished: EgressAttempt, on channel: any Channel) {
        guard let head else { return }
        let response = makeResponse(head)
        attempt = nil
        self.head = nil
        received = 0
        body = []
        if finished.request.reusesConnection, head.isKeepAlive, head.status.code >= 200,
            finished.isSent.load(ordering: .relaxed), !finished.call.isFinished
        {
            finished.isReleased.store(true, ordering: .releasing)
            idleTimeout = channel.eventLoop.scheduleTask(in: .seconds(Self.idleSeconds)) {
                channel.close(promise: nil)
            }
            idle.add(channel, route)
        }
        finished.call.end(.success(response))
    }

    func errorCaught(context: ChannelHandlerContext, error: any Error) {
        fail(error)
        context.close(promise: nil)
    }

    func channelInactive(context: ChannelHandlerContext) {
        idleTimeout?.cancel()
        fail(EgressFailure.unreachable("the connection was closed"))
        context.fireChannelInactive()
    }

    private func fail(_ error: any Error) {
        guard let failed = attempt else { return }
        attempt = nil
        // The server may have closed the idle connection just as the request was sent.
        if head == nil, !failed.call.isFinished, let retry = failed.retry { return retry() }
        failed.call.fail(error)
    }
}
