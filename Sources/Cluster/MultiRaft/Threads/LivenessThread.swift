import Partitions
import Primitives
import Synchronization
import Platform

/// The thread that runs a node's `LivenessLoop`. It is a dedicated thread so that a busy node is
/// not mistaken for a failed one. On a single node it sleeps indefinitely.
final class LivenessThread: Sendable {
    let inbox = Inbox<LivenessInput>()
    let impairments = Mutex<[NodeID: Impairment]>([:])
    private let failed: @Sendable (any Error) -> Void
    private let awaitsDisk = Atomic(false)
    private let thread = DeferredThread(name: "liveness")

    init(failed: @escaping @Sendable (any Error) -> Void) { self.failed = failed }

    /// - Parameter loop: Creates the loop. It is called on the new thread, which owns the loop.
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

    /// Requests a notification when the log's disk completes its next sync.
    func awaitDisk() { awaitsDisk.store(true, ordering: .releasing) }

    /// Reports a completed sync of the log's disk. It is called after every sync, so it is very
    /// cheap if no notification was requested.
    func diskSynced() {
        guard awaitsDisk.load(ordering: .relaxed) else { return }
        awaitsDisk.store(false, ordering: .relaxed)
        inbox.put(.diskSynced)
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
