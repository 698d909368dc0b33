import Dispatch
import Synchronization

/// A timer that runs possibly blocking work once per second on its own queue.
package final class EverySecond: Sendable {
    /// The longest wait in `stop`, so that a hung remote machine cannot block shutdown.
    private static let stopSeconds = 2

    private let queue: DispatchQueue
    private let work = DispatchGroup()
    private let isCancelled = Atomic(false)

    package init(_ label: String) { queue = DispatchQueue(label: label) }

    var isStopped: Bool { isCancelled.load(ordering: .sequentiallyConsistent) }

    package func start(_ body: @escaping @Sendable () -> Void) { start(at: .now(), body) }

    func start(at deadline: DispatchTime, _ body: @escaping @Sendable () -> Void) {
        queue.asyncAfter(deadline: deadline) { [self] in
            work.enter()
            defer { work.leave() }
            guard !isStopped else { return }
            body()
            start(at: .now() + 1, body)
        }
    }

    /// Stops the timer.
    ///
    /// - Parameter last: A closure that runs after the work in flight.
    package func stop(after last: @escaping @Sendable () -> Void = {}) {
        isCancelled.store(true, ordering: .sequentiallyConsistent)
        queue.async(group: work, execute: last)
        _ = work.wait(timeout: .now() + .seconds(Self.stopSeconds))
    }
}
