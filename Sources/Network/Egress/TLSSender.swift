import Glibc
import NIOCore
import NIOPosix
import NIOSSL
import Synchronization

/// A blocking, send-only TLS connection to a host that the administrator configured.
package final class TLSSender: Sendable {
    /// The destination and TLS credentials of the connection.
    package struct Settings: Sendable {
        package let host: String
        package let port: Int
        /// A PEM file with the trust roots, or nil for those of the system.
        package var authorityFile: String?
        /// A PEM file with the client certificate and its key, for servers that require one.
        package var identityFile: String?

        package init(host: String, port: Int) {
            self.host = host
            self.port = port
        }
    }

    /// The time after which unacknowledged data closes the connection.
    package static let timeoutSeconds = 20

    private let channel: any Channel
    private let failure = FirstFailure()

    package init(_ settings: Settings) throws {
        for case let file? in [settings.authorityFile, settings.identityFile]
        where access(file, R_OK) != 0 {
            throw EgressFailure.unreachable("cannot read \(file)")
        }
        var tls = TLSConfiguration.makeClientConfiguration()
        tls.minimumTLSVersion = .tlsv12
        if let file = settings.authorityFile { tls.trustRoots = .file(file) }
        if let file = settings.identityFile {
            tls.certificateChain = try NIOSSLCertificate.fromPEMFile(file).map { .certificate($0) }
            tls.privateKey = .privateKey(try NIOSSLPrivateKey(file: file, format: .pem))
        }
        let context = try NIOSSLContext(configuration: tls)
        let connecting = ClientBootstrap(group: MultiThreadedEventLoopGroup.singleton)
            .channelOption(
                .tcpOption(.init(rawValue: TCP_USER_TIMEOUT)),
                value: Self.timeoutSeconds * 1_000
            )
            .channelInitializer { [failure] channel in
                channel.eventLoop.makeCompletedFuture {
                    try channel.pipeline.syncOperations.addHandlers(
                        NIOSSLClientHandler.verifying(settings.host, with: context),
                        failure
                    )
                }
            }
            .connect(host: settings.host, port: settings.port)
        do {
            channel = try connecting.wait()
        } catch let error as NIOConnectionError {
            guard let attempt = error.connectionErrors.first else {
                throw EgressFailure.unknownHost
            }
            throw EgressFailure.unreachable("\(attempt.error)")
        }
    }

    deinit { channel.close(promise: nil) }

    /// Returns once the kernel has accepted the bytes. Throws if the connection has closed, even if
    /// `bytes` is empty.
    package func send(_ bytes: [UInt8]) throws {
        guard channel.isActive else { throw reason }
        if !bytes.isEmpty { try write(bytes) }
    }

    /// Returns once the server has completed the TLS handshake.
    package func awaitHandshake() throws { try write([]) }

    private func write(_ bytes: [UInt8]) throws {
        let deadline = channel.eventLoop.scheduleTask(in: .seconds(Int64(Self.timeoutSeconds))) {
            [channel] in channel.close(promise: nil)
        }
        defer { deadline.cancel() }
        do { try channel.writeAndFlush(ByteBuffer(bytes: bytes)).wait() } catch { throw reason }
    }

    private var reason: any Error {
        // Waits for the event loop to finish the task that is closing the connection.
        try? channel.eventLoop.submit {}.wait()
        return failure.error.withLock { $0 }
            ?? EgressFailure.unreachable("the connection was closed")
    }
}

/// A channel handler that stores the first error, because a later write reports only that the
/// connection is closed.
private final class FirstFailure: ChannelInboundHandler, Sendable {
    typealias InboundIn = ByteBuffer

    let error = Mutex<(any Error)?>(nil)

    func errorCaught(context: ChannelHandlerContext, error new: any Error) {
        error.withLock { if $0 == nil { $0 = new } }
        context.close(promise: nil)
    }
}
