import Glibc
import NIOCore
import NIOPosix
import NIOSSL
import Synchronization

/// A connection over TLS to a machine that the operator named, on which only this side speaks. Its calls block.
package final class TLSOutlet: Sendable {
    package struct Settings: Sendable {
        package let host: String
        package let port: Int
        /// PEM; nil for whom the machine trusts.
        package var authorityFile: String?
        /// PEM: this side's certificate and key, for who asks.
        package var identityFile: String?

        package init(host: String, port: Int) {
            self.host = host
            self.port = port
        }
    }

    /// What the other machine has not taken by then ends the connection.
    package static let patienceSeconds = 20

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
                value: Self.patienceSeconds * 1_000
            )
            .channelInitializer { [failure] channel in
                channel.eventLoop.makeCompletedFuture {
                    try channel.pipeline.syncOperations.addHandlers(
                        NIOSSLClientHandler.calling(settings.host, with: context),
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

    /// Returns when the kernel has it. Throws once the connection has ended, also where there is nothing to send.
    package func send(_ bytes: [UInt8]) throws {
        guard channel.isActive else { throw reason }
        guard !bytes.isEmpty else { return }
        let deadline = channel.eventLoop.scheduleTask(in: .seconds(Int64(Self.patienceSeconds))) {
            [channel] in channel.close(promise: nil)
        }
        defer { deadline.cancel() }
        do { try channel.writeAndFlush(ByteBuffer(bytes: bytes)).wait() } catch { throw reason }
    }

    private var reason: any Error {
        // Behind whatever is closing it.
        try? channel.eventLoop.submit {}.wait()
        return failure.error.withLock { $0 }
            ?? EgressFailure.unreachable("the connection was closed")
    }
}

/// Keeps why a connection ended: a write only hears that it has.
private final class FirstFailure: ChannelInboundHandler, Sendable {
    typealias InboundIn = ByteBuffer

    let error = Mutex<(any Error)?>(nil)

    func errorCaught(context: ChannelHandlerContext, error new: any Error) {
        error.withLock { if $0 == nil { $0 = new } }
        context.close(promise: nil)
    }
}
