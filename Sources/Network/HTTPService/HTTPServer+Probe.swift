import NIOCore
import NIOPosix
import NIOSSL

extension HTTPServer {
    /// Sends a GET request to the server's first listener over a new connection, and returns the
    /// status of the response. The function blocks, so do not call it on an event loop.
    ///
    /// - Throws: If the connection fails, or no response arrives in time.
    package func probe(_ path: String, timeoutSeconds: Int64) throws -> Int {
        guard let (bound, isTLS) = firstListener else { throw ChannelError.alreadyClosed }
        var configuration = TLSConfiguration.makeClientConfiguration()
        // The peer is this process, and its certificate does not name the local address.
        configuration.certificateVerification = .none
        configuration.trustRoots = .certificates([])
        let tls = isTLS ? try NIOSSLContext(configuration: configuration) : nil
        let loop = MultiThreadedEventLoopGroup.singleton.any()
        let status = loop.makePromise(of: Int.self)
        let timeout = TimeAmount.seconds(timeoutSeconds)
        let deadline = loop.scheduleTask(in: timeout) { status.fail(ProbeError.timedOut) }
        defer { deadline.cancel() }
        // Linux treats a connection to the wildcard address as a connection to loopback.
        let connection = ClientBootstrap(group: loop)
            .connectTimeout(timeout)
            .channelInitializer { channel in
                channel.eventLoop.makeCompletedFuture {
                    let pipeline = channel.pipeline.syncOperations
                    if let tls {
                        try pipeline.addHandler(
                            NIOSSLClientHandler(context: tls, serverHostname: nil)
                        )
                    }
                    try pipeline.addHandler(StatusReader(status))
                }
            }
            .connect(to: bound)
        connection.cascadeFailure(to: status)
        connection.whenSuccess { channel in
            let request = "GET \(path) HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n\r\n"
            channel.writeAndFlush(ByteBuffer(string: request), promise: nil)
            status.futureResult.whenComplete { _ in channel.close(promise: nil) }
        }
        return try status.futureResult.wait()
    }
}

/// The reason why a probe received no status.
private enum ProbeError: String, Error, CustomStringConvertible {
    case timedOut = "the request timed out"
    case closed = "the connection was closed"
    case malformed = "the response is malformed"

    var description: String { rawValue }
}

/// A channel handler that reads the status code of an HTTP/1.1 response and discards the rest.
private final class StatusReader: ChannelInboundHandler {
    typealias InboundIn = ByteBuffer

    private static let prefixBytes = "HTTP/1.1 200".utf8.count
    private let status: EventLoopPromise<Int>
    private var received: [UInt8] = []

    init(_ status: EventLoopPromise<Int>) { self.status = status }

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        let bytes = unwrapInboundIn(data).readableBytesView
        received += bytes.prefix(Self.prefixBytes - received.count)
        guard received.count == Self.prefixBytes else { return }
        guard let code = Int(String(decoding: received.suffix(3), as: UTF8.self)) else {
            return status.fail(ProbeError.malformed)
        }
        status.succeed(code)
    }

    func errorCaught(context: ChannelHandlerContext, error: any Error) { status.fail(error) }

    func channelInactive(context: ChannelHandlerContext) { status.fail(ProbeError.closed) }
}
