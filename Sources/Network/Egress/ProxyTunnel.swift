import NIOCore

/// A channel handler that opens a tunnel through an HTTP proxy with `CONNECT`, and then passes all
/// data through.
///
/// - SeeAlso: RFC 9110, section 9.3.6.
final class ProxyTunnel: ChannelInboundHandler {
    typealias InboundIn = ByteBuffer
    typealias OutboundOut = ByteBuffer

    private static let responseBytesMax = 16 << 10

    private let request: String
    private let call: EgressCall
    /// Called when the tunnel is open, and nil from then on.
    private var whenOpen: (() -> Void)?
    private var response: [UInt8] = []

    /// - Parameter target: The host and port to which the proxy connects.
    init(
        to target: String,
        authorization: String?,
        _ call: EgressCall,
        whenOpen: @escaping () -> Void
    ) {
        let credentials = authorization.map { "Proxy-Authorization: \($0)\r\n" } ?? ""
        request = "CONNECT \(target) HTTP/1.1\r\nHost: \(target)\r\n\(credentials)\r\n"
        self.call = call
        self.whenOpen = whenOpen
    }

    static func refusal(status: Int) -> EgressFailure {
        let advice = status == 407 ? "; check the credentials for the proxy" : ""
        return .unreachable("the proxy returned HTTP status \(status)\(advice)")
    }

    func channelActive(context: ChannelHandlerContext) {
        context.writeAndFlush(wrapOutboundOut(ByteBuffer(string: request)), promise: nil)
        context.fireChannelActive()
    }

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        guard let whenOpen else { return context.fireChannelRead(data) }
        for byte in unwrapInboundIn(data).readableBytesView {
            response.append(byte)
            guard response.count <= Self.responseBytesMax else {
                return fail(EgressFailure.unreachable("the proxy's response is too large"), context)
            }
            guard response.suffix(4).elementsEqual("\r\n\r\n".utf8) else { continue }
            // The status follows "HTTP/1.1 ".
            guard response.starts(with: "HTTP/1.".utf8),
                let status = Int(String(decoding: response.dropFirst(9).prefix(3), as: UTF8.self))
            else {
                return fail(EgressFailure.unreachable("the proxy's response is not HTTP"), context)
            }
            guard status / 100 == 2 else { return fail(Self.refusal(status: status), context) }
            // No data can follow yet, because the client sends first in TLS.
            self.whenOpen = nil
            return whenOpen()
        }
    }

    func errorCaught(context: ChannelHandlerContext, error: any Error) {
        if whenOpen == nil { context.fireErrorCaught(error) } else { fail(error, context) }
    }

    func channelInactive(context: ChannelHandlerContext) {
        if whenOpen != nil { call.end(.failure(.unreachable("the proxy closed the connection"))) }
        whenOpen = nil
        context.fireChannelInactive()
    }

    private func fail(_ error: any Error, _ context: ChannelHandlerContext) {
        call.fail(error)
        context.close(promise: nil)
    }
}
