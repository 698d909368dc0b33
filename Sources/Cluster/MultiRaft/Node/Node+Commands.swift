package import Homeserver
package import Partitions
package import Primitives

extension Node {
    /// Sends a command to the leader of a partition. `done` is called once, within a turn: it
    /// must be quick and must not block.
    package func submit(
        _ command: Command,
        to partition: PartitionID,
        _ done: @escaping @Sendable (CommandOutcome) -> Void
    ) {
        submit(done) { host.inbox.put(.input(.command(partition, command, after: $0, token: $1))) }
    }

    /// The same from a thread that holds no lock, and has the time for a turn: where the host sleeps, that is run here.
    package func bring(
        _ command: Command,
        to partition: PartitionID,
        _ done: @escaping @Sendable (CommandOutcome) -> Void
    ) {
        submit(done) { host.bring(.input(.command(partition, command, after: $0, token: $1))) }
    }

    /// Sends receipts to the leader of their room's partition, which records them with others.
    package func submit(
        _ set: ReceiptsSet,
        to partition: PartitionID,
        _ done: @escaping @Sendable (CommandOutcome) -> Void
    ) {
        submit(done) { host.inbox.put(.input(.receipts(partition, set, after: $0, token: $1))) }
    }

    package func submit(_ command: Command, to partition: PartitionID) async -> CommandOutcome {
        await withCheckedContinuation { continuation in
            submit(command, to: partition) { continuation.resume(returning: $0) }
        }
    }

    /// - Parameter handOver: returns whether the host has it.
    private func submit(
        _ done: @escaping @Sendable (CommandOutcome) -> Void,
        _ handOver: (_ after: HybridTimestamp, _ token: UInt64) -> Bool
    ) {
        let token = shared.register(command: done)
        if !handOver(shared.clock, token) {
            shared.answer([.command(token: token, .unavailable("the node is stopping"))])
        }
    }
}
