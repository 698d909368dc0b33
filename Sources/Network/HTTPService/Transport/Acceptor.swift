import NIOCore
import NIOSSL
import Primitives

/// A channel initialiser that installs the handlers of an accepted connection, or rejects it if a
/// connection limit is reached.
struct Acceptor: Sendable {
    let service: ServiceCore
    let loops: Loops
    /// The certificates, or nil for plain HTTP.
    let certificates: TLSCertificates?

    func take(_ channel: any Channel) -> EventLoopFuture<Void> {
        let address = IPAddress(channel.remoteAddress)
        let slot: ConnectionSlot
        do throws(ConnectionLimiter.Limit) {
            slot = try service.connectionLimiter.enter(address)
        } catch {
            service.logRejectedConnection(address, error)
            return channel.eventLoop.makeFailedFuture(error)
        }
        let context = loops.context(of: channel.eventLoop)
        bump(context.counters.connectionsOpen)
        bump(context.counters.connectionsAccepted)
        let mailbox = context.mailbox
        channel.closeFuture.whenComplete { _ in
            slot.release()
            bump(mailbox.counters.connectionsOpen, by: -1)
        }
        return channel.eventLoop.makeCompletedFuture {
            let pipeline = channel.pipeline.syncOperations
            if let certificates {
                try pipeline.addHandler(NIOSSLServerHandler(context: certificates.context))
                try pipeline.addHandler(ALPNHandler(context: context, peer: address, slot: slot))
            } else {
                try pipeline.addHandler(
                    HTTP1Connection(context: context, peer: address, slot: slot, isTLS: false)
                )
            }
        }
    }
}
