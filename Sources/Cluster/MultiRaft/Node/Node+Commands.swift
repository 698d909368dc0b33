package import Homeserver
package import Partitions
package import Primitives

/// Submits commands and receipts to the leaders of their partitions.
extension Node {
    /// Sends a command to the leader of a partition. `done` is called once, in a scheduler
    /// iteration, so it must be quick and must not block.
    package func submit(
        _ command: Command,
        to partition: PartitionID,
        _ done: @escaping @Sendable (CommandOutcome) -> Void
    ) {
        guard command.requiredLevel > featureLevel else {
            return enqueue(command, for: partition, done)
        }
        // Another node may have just finalized an upgrade. The scheduler must not reject the
        // command because of a stale level.
        readBarrier([.control]) { [self] error in
            if let error { return done(.unavailable(error.description)) }
            enqueue(command, for: partition, done)
        }
    }

    private func enqueue(
        _ command: Command,
        for partition: PartitionID,
        _ done: @escaping @Sendable (CommandOutcome) -> Void
    ) {
        submit(done) {
            let item = SchedulerItem.input(.command(partition, command, after: $0, token: $1))
            return command.action.mayWait ? scheduler.submitLazily(item) : scheduler.inbox.put(item)
        }
    }

    /// Like `submit`, but runs a scheduler iteration on the calling thread if the scheduler is
    /// idle. The caller must hold no lock and must have time for an iteration.
    package func submitInline(
        _ command: Command,
        to partition: PartitionID,
        _ done: @escaping @Sendable (CommandOutcome) -> Void
    ) {
        guard command.requiredLevel <= featureLevel else {
            return submit(command, to: partition, done)
        }
        submit(done) {
            scheduler.submitInline(.input(.command(partition, command, after: $0, token: $1)))
        }
    }

    /// Sends receipts to the leader of their room's partition, which logs them in a batch with
    /// other receipts.
    package func submit(
        _ set: ReceiptsSet,
        to partition: PartitionID,
        _ done: @escaping @Sendable (CommandOutcome) -> Void
    ) {
        submit(done) {
            scheduler.submitLazily(.input(.receipts(partition, set, after: $0, token: $1)))
        }
    }

    package func submit(_ command: Command, to partition: PartitionID) async -> CommandOutcome {
        await withCheckedContinuation { continuation in
            submit(command, to: partition) { continuation.resume(returning: $0) }
        }
    }

    /// - Parameter enqueue: Passes the request to the scheduler and returns whether the scheduler
    ///   accepted it.
    private func submit(
        _ done: @escaping @Sendable (CommandOutcome) -> Void,
        _ enqueue: (_ after: HybridTimestamp, _ token: UInt64) -> Bool
    ) {
        let token = shared.register(command: timed(done))
        if !enqueue(shared.clock, token) {
            shared.complete([.command(token: token, .unavailable("the node is stopping"))])
        }
    }

    /// Returns a callback that also reports the latency of a successful command.
    private func timed(
        _ done: @escaping @Sendable (CommandOutcome) -> Void
    ) -> @Sendable (CommandOutcome) -> Void {
        guard let observe = settings.observeCommit else { return done }
        let now = time.monotonic
        let began = now()
        return { outcome in
            if case .completed = outcome { observe(now().nanoseconds(since: began)) }
            done(outcome)
        }
    }
}
