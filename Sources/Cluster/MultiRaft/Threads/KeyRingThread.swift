package import KeyValue
import Synchronization
import Platform

/// The thread that drives a node's `KeyRingLoop`. It resumes work that an earlier process began,
/// and performs each step when it is due.
package final class KeyRingThread<Store: KeyValueStore>: Sendable {
    package typealias Step = KeyRingLoop<Store>.Step

    private struct Observers: Sendable {
        var next: UInt64 = 1
        var bodies: [UInt64: Observer] = [:]
    }

    /// A box for a closure. A closure stored directly in a generic container would gain another
    /// reabstraction thunk on every read.
    private struct Observer: Sendable {
        let notify: @Sendable (Step) -> Void
    }

    private let loop: KeyRingLoop<Store>
    private let failed: @Sendable (any Error) -> Void
    private let observers = Mutex(Observers())
    private let isStopping = Atomic(false)
    private let thread = DeferredThread(name: "key-ring")

    /// - Parameter failed: Receives the error of a failed step. The step is retried later.
    package init(_ loop: KeyRingLoop<Store>, failed: @escaping @Sendable (any Error) -> Void) {
        self.loop = loop
        self.failed = failed
    }

    package func start() {
        thread.start { [self] in run() }
    }

    /// Stops the thread after the current step, if there is one.
    package func stop() {
        isStopping.store(true, ordering: .relaxed)
        loop.close()
        thread.join()
    }

    private func run() {
        while loop.waitForEvents(until: loop.due) {
            do {
                while !isStopping.load(ordering: .relaxed), let step = try loop.advance() {
                    notify(step)
                    guard step.canContinue else { break }
                }
            } catch {
                guard !isStopping.load(ordering: .relaxed) else { return }
                failed(error)
            }
        }
    }

    private func notify(_ step: Step) {
        let bodies = observers.withLock { $0.bodies.values.map { $0 } }
        for body in bodies { body.notify(step) }
    }

    /// Calls `body`, which must be quick, after each step until the returned ID is passed to
    /// `removeObserver`.
    package func addObserver(_ body: @escaping @Sendable (Step) -> Void) -> UInt64 {
        observers.withLock { all in
            let observerID = all.next
            all.next += 1
            all.bodies[observerID] = Observer(notify: body)
            return observerID
        }
    }

    package func removeObserver(_ observerID: UInt64) {
        observers.withLock { $0.bodies[observerID] = nil }
    }
}
