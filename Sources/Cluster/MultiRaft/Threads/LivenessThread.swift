import Partitions
import Primitives
import Synchronization
import Platform

/// The thread that runs a node's `LivenessLoop`: one of its own, since whoever has much to do must not pass
/// for dead. On a node by itself it sleeps for good.
final class LivenessThread: Sendable {
    let inbox = Inbox<LivenessInput>()
    private let failed: @Sendable (any Error) -> Void
    private let awaitsDisk = Atomic(false)
    private let thread = HeldThread()

    init(failed: @escaping @Sendable (any Error) -> Void) { self.failed = failed }

    /// - Parameter loop: made on the thread, which owns it.
    func start(_ loop: @escaping @Sendable () -> LivenessLoop) {
        thread.start { [self] in
            var loop = loop()
            run(&loop)
        }
    }

    func stop() {
        inbox.close()
        thread.join()
    }

    /// The next sync of the log's disk is waited for.
    func awaitDisk() { awaitsDisk.store(true, ordering: .releasing) }

    /// The log's disk has finished a sync. Called after each, so it costs next to nothing where nobody waits.
    func diskAnswered() {
        guard awaitsDisk.load(ordering: .relaxed) else { return }
        awaitsDisk.store(false, ordering: .relaxed)
        inbox.put(.diskAnswered)
    }

    private func run(_ loop: inout LivenessLoop) {
        var inputs: [LivenessInput] = []
        while true {
            inputs.removeAll(keepingCapacity: true)
            let due = loop.due
            guard inbox.take(into: &inputs, until: due == .distantFuture ? nil : due) else {
                return
            }
            do { try loop.pass(inputs) } catch { return failed(error) }
        }
    }
}
