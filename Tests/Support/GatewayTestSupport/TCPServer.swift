package import HTTPService
import NIOCore
import NIOPosix
import NIOSSL

/// Runs `body` with the port of a local TCP server.
///
/// - Parameter respond: Receives the bytes of each read, and returns the bytes to send back.
package func withTCPServer(
    tls: TLSSettings? = nil,
    respond: @escaping @Sendable ([UInt8]) -> [UInt8],
    _ body: (Int) async throws -> Void
) async throws {
    let context = try tls.map { files -> NIOSSLContext in
        let chain = try NIOSSLCertificate.fromPEMFile(files.certificateChainPath)
        let key = try NIOSSLPrivateKey(file: files.privateKeyPath, format: .pem)
        return try NIOSSLContext(
            configuration: .makeServerConfiguration(
                certificateChain: chain.map { .certificate($0) },
                privateKey: .privateKey(key)
            )
        )
    }
    let binding: EventLoopFuture<any Channel> = ServerBootstrap(
        group: MultiThreadedEventLoopGroup.singleton
    )
    .childChannelInitializer { channel in
        channel.eventLoop.makeCompletedFuture {
            let pipeline = channel.pipeline.syncOperations
            if let context { try pipeline.addHandler(NIOSSLServerHandler(context: context)) }
            try pipeline.addHandler(RespondingHandler(respond))
        }
    }
    .bind(host: "127.0.0.1", port: 0)
    let listener = try await binding.get()
    defer { listener.close(promise: nil) }
    try await body(listener.localAddress?.port ?? 0)
}

private final class RespondingHandler: ChannelInboundHandler {
    typealias InboundIn = ByteBuffer
    typealias OutboundOut = ByteBuffer

    private let respond: ([UInt8]) -> [UInt8]

    init(_ respond: @escaping ([UInt8]) -> [UInt8]) { self.respond = respond }

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        let response = respond(Array(unwrapInboundIn(data).readableBytesView))
        guard !response.isEmpty else { return }
        context.writeAndFlush(wrapOutboundOut(ByteBuffer(bytes: response)), promise: nil)
    }
}
