import NIOCore
import NIOPosix
import Synchronization

/// The event loops of a server, with the `LoopContext` and mailbox of each.
final class Loops: Sendable {
    let mailboxes: [LoopMailbox]
    private let contexts: [ObjectIdentifier: NIOLoopBoundBox<LoopContext>]
    private let service: ServiceCore
    private let clocks = Mutex<[RepeatedTask]>([])

    init(_ group: MultiThreadedEventLoopGroup, _ service: ServiceCore) {
        self.service = service
        var mailboxes: [LoopMailbox] = []
        var contexts: [ObjectIdentifier: NIOLoopBoundBox<LoopContext>] = [:]
        for eventLoop in group.makeIterator() {
            let mailbox = LoopMailbox(eventLoop)
            mailboxes.append(mailbox)
            contexts[ObjectIdentifier(eventLoop)] = NIOLoopBoundBox.makeBoxSendingValue(
                LoopContext(service: service, mailbox: mailbox),
                eventLoop: eventLoop
            )
        }
        self.mailboxes = mailboxes
        self.contexts = contexts
    }

    /// Returns the context of an event loop. Call this only on that loop.
    func context(of eventLoop: any EventLoop) -> LoopContext {
        guard let bound = contexts[ObjectIdentifier(eventLoop)] else {
            preconditionFailure("the event loop does not belong to this server")
        }
        return bound.value
    }

    func start() async throws {
        let tick = TimeAmount.milliseconds(Int64(service.settings.tickMilliseconds))
        for bound in contexts.values {
            let clock = bound.eventLoop.scheduleRepeatedTask(initialDelay: tick, delay: tick) { _ in
                bound.value.advance()
            }
            clocks.withLock { $0.append(clock) }
        }
    }

    func stop() {
        for mailbox in mailboxes { mailbox.close() }
        for clock in clocks.withLock({ $0 }) { clock.cancel() }
    }

    /// Calls `body` asynchronously on every event loop.
    func forEach(_ body: @escaping @Sendable (LoopContext) -> Void) {
        for bound in contexts.values { bound.eventLoop.execute { body(bound.value) } }
    }
}
