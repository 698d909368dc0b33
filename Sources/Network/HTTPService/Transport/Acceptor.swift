import NIOCore
import NIOSSL
import Primitives

/// A channel initialiser that installs the handlers of an accepted connection, or rejects it if a
/// connection limit is reached.
struct Acceptor: Sendable {
    private struct Refused: Error {}

    let service: ServiceCore
    let loops: Loops
    /// The certificates, or nil for plain HTTP.
    let certificates: TLSCertificates?

    func take(_ channel: any Channel) -> EventLoopFuture<Void> {
        let address = IPAddress(channel.remoteAddress)
        if let limit = service.connectionLimiter.enter(address) {
            service.logRejectedConnection(address, limit)
            return channel.eventLoop.makeFailedFuture(Refused())
        }
        let context = loops.context(of: channel.eventLoop)
        bump(context.counters.connectionsOpen)
        bump(context.counters.connectionsAccepted)
        let mailbox = context.mailbox
        let slot = ConnectionSlot(of: address, in: service.connectionLimiter)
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
