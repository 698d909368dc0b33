import NIOCore
import NIOHPACK

/// A channel handler that limits the size of decompressed header blocks in proportion to the bytes
/// that the client has sent.
///
/// One HPACK byte can repeat a table entry of 4 KiB. Without this limit, a few bytes would cost as
/// much as the largest HTTP/1 request head.
///
/// - SeeAlso: RFC 7541 §7.3 and RFC 9113 §10.5.
final class HeaderExpansionLimit: ChannelInboundHandler {
    typealias InboundIn = ByteBuffer

    /// The size of a block that refers once to every entry of the dynamic and the static table.
    private static let tableBytes = 5 * 1024
    /// An upper bound for Huffman decoding, whose shortest code has five bits.
    private static let expansionFactor = 2

    private var allowedBytes = 0

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        allowedBytes += unwrapInboundIn(data).readableBytes * Self.expansionFactor
        context.fireChannelRead(data)
    }

    /// Counts a decompressed block, and returns false if the connection has exceeded the limit.
    func admit(_ headers: HPACKHeaders) -> Bool {
        let bytes = headers.reduce(0) { $0 + $1.name.utf8.count + $1.value.utf8.count }
        allowedBytes -= max(bytes - Self.tableBytes, 0)
        return allowedBytes >= 0
    }
}
