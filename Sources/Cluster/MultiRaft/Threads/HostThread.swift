import Homeserver
import KeyValue
import Partitions
import Primitives
import Platform

/// Runs a host's loop, one pass at a time: on a thread of its own, or where news came in while that sleeps.
///
/// `@unchecked Sendable`: the loop is touched by the owner of the inbox only, or by who has borrowed its work.
final class HostThread: @unchecked Sendable {
    let inbox = Inbox<HostLoop.Item>()
    private let failed: @Sendable (any Error) -> Void
    private let thread = HeldThread()
    private var loop: HostLoop!

    init(failed: @escaping @Sendable (any Error) -> Void) { self.failed = failed }

    /// - Parameter loop: made on the thread.
    func start(_ loop: @escaping @Sendable () -> HostLoop) {
        thread.start { [self] in
            self.loop = loop()
            run()
        }
    }

    func stop() {
        inbox.put(.stop)
        thread.join()
    }

    /// Takes news from a thread that has the time for a pass. False when the host is gone and they went nowhere.
    @discardableResult
    func bring(_ item: HostLoop.Item) -> Bool {
        let reception = inbox.putOrBorrow(item)
        guard reception == .borrowed else { return reception == .put }
        if !pass([item]) { inbox.close() }
        inbox.giveBack(due: loop.due, lends: loop.isCalm)
        return true
    }

    private func run() {
        var items: [HostLoop.Item] = []
        while inbox.take(into: &items, until: loop.due, lends: loop.isCalm) {
            // Somebody else may have done what it was woken for.
            if items.isEmpty, loop.due > MonotonicTime.now { continue }
            guard pass(items) else { return inbox.close() }
            items.removeAll(keepingCapacity: true)
        }
    }

    /// False when this was the last.
    private func pass(_ items: [HostLoop.Item]) -> Bool {
        do { return try loop.pass(items) } catch {
            failed(error)
            return false
        }
    }
}
