import Homeserver
import KeyValue
import Partitions
import Primitives
import Platform
import Synchronization

/// The thread that runs a `SchedulerLoop`, one pass at a time. While the thread sleeps, a thread
/// that submits an input can run the pass instead.
///
/// `@unchecked Sendable`: only the owner of the inbox, or the thread that has borrowed its work,
/// accesses the loop.
final class SchedulerThread<Store: KeyValueStore>: @unchecked Sendable {
    let inbox = Inbox<SchedulerItem>()
    /// A copy of the loop's load, for other threads.
    let load = Mutex(SchedulerLoad(startingAt: .zero))
    private let isHoldingWrites = Atomic(false)
    private let failed: @Sendable (any Error) -> Void
    private let thread = DeferredThread(name: "scheduler")
    private var loop: SchedulerLoop<Store>!

    init(failed: @escaping @Sendable (any Error) -> Void) { self.failed = failed }

    /// - Parameter loop: Creates the loop. It is called on the new thread.
    func start(_ loop: @escaping @Sendable () -> SchedulerLoop<Store>) {
        thread.start { [self] in
            self.loop = loop()
            run()
        }
    }

    func stop() {
        inbox.put(.stop)
        thread.join()
    }

    /// Submits an item from a thread that has time to run a pass itself. Returns false if the
    /// scheduler has stopped and the item was dropped.
    @discardableResult
    func submitInline(_ item: SchedulerItem) -> Bool {
        let reception = inbox.putOrBorrow(item)
        guard reception == .borrowed else { return reception == .put }
        if !pass([item]) { inbox.close() }
        inbox.giveBack(due: loop.due, lends: loop.load.isLight)
        return true
    }

    /// Submits a write that may wait. While other writes are held, it needs no pass of its own, and
    /// stays in the inbox for at most one tick. Returns false if it was dropped.
    func submitLazily(_ item: SchedulerItem) -> Bool {
        inbox.put(item, wakes: !isHoldingWrites.load(ordering: .relaxed))
    }

    private func run() {
        var items: [SchedulerItem] = []
        while inbox.take(into: &items, until: loop.due, lends: loop.load.isLight) {
            // Another thread may already have done the work for which this thread was woken.
            if items.isEmpty, loop.due > MonotonicTime.now { continue }
            guard pass(items) else { return inbox.close() }
            items.removeAll(keepingCapacity: true)
        }
    }

    /// Returns false if this was the last pass.
    private func pass(_ items: [SchedulerItem]) -> Bool {
        defer {
            load.withLock { $0 = loop.load }
            isHoldingWrites.store(loop.isHoldingWrites, ordering: .relaxed)
        }
        do { return try loop.pass(items) } catch {
            failed(error)
            return false
        }
    }
}
