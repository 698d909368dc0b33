import Dispatch
import Synchronization

/// Runs what may block once a second, on a queue of its own.
final class EverySecond: Sendable {
    /// A node that stops does not wait for another machine that hangs.
    private static let stopSeconds = 2

    private let queue: DispatchQueue
    private let work = DispatchGroup()
    private let isOver = Atomic(false)

    init(_ label: String) { queue = DispatchQueue(label: label) }

    var isStopped: Bool { isOver.load(ordering: .sequentiallyConsistent) }

    func start(at moment: DispatchTime = .now(), _ body: @escaping @Sendable () -> Void) {
        queue.asyncAfter(deadline: moment) { [self] in
            work.enter()
            defer { work.leave() }
            guard !isStopped else { return }
            body()
            start(at: .now() + 1, body)
        }
    }

    /// - Parameter last: runs behind what is under way.
    func stop(after last: @escaping @Sendable () -> Void = {}) {
        isOver.store(true, ordering: .sequentiallyConsistent)
        queue.async(group: work, execute: last)
        _ = work.wait(timeout: .now() + .seconds(Self.stopSeconds))
    }
}
