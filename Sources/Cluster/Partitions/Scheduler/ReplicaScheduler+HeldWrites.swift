import Homeserver
import Primitives

/// Holds receipts and the commands that may wait, for as long as `CommitSharing` allows.
///
/// A held command is not decided yet, so it has no effect if its leader changes or stops.
extension ReplicaScheduler {
    /// Whether a write that may wait would join a wait that is in progress.
    package var isHoldingWrites: Bool { sharing.isHolding }

    /// Holds a new command if it may wait and its partition is led here. Returns whether it did.
    mutating func hold(_ command: Command, in partition: PartitionID, token: UInt64?) -> Bool {
        guard command.action.mayWait, isReady(partition), sharing.recordWrite(at: tick) else {
            return false
        }
        with(partition) { $0.held.append((command, token)) }
        holding.insert(partition)
        return true
    }

    /// Buffers receipts for the next receipts entry. Returns `nil` if there is no replica.
    mutating func collect(
        _ set: ReceiptsSet,
        for partition: PartitionID,
        after clock: HybridTimestamp,
        token: UInt64,
        _ output: inout SchedulerOutput
    ) -> Void? {
        let isCollecting = with(partition) {
            $0.clock.observe(clock)
            return $0.collect(set, token: token, into: &output)
        }
        if isCollecting == true {
            sharing.recordWrite(at: tick)
            holding.insert(partition)
        }
        return isCollecting.map { _ in }
    }

    /// Proposes the held writes, unless their wait continues. They follow the iteration's other
    /// commands, which therefore never wait for the scope of a held command.
    mutating func releaseHeldWrites(_ reading: ClockReading, _ output: inout SchedulerOutput) throws
    {
        sharing.advance(to: tick, isWriting: output.hasProposals)
        guard !sharing.isHolding else { return }
        let ticks = settings.receiptTicks
        for id in holding.take() {
            while let (command, token) = with(id, { $0.takeHeldCommand() }) ?? nil {
                if try !decide(command, in: id, token: token, reading, &output), let token {
                    output.responses.append(.command(token: token, outcomeWithout(id)))
                }
            }
            let isWaiting = try with(id) {
                try $0.writeReceipts(every: ticks, reading, into: &output) || !$0.held.isEmpty
            }
            if isWaiting == true { holding.insert(id) } else { touch(id) }
        }
    }
}

extension PartitionReplica {
    /// Removes and returns the oldest held command, if the replica can decide it now.
    fileprivate mutating func takeHeldCommand() -> (Command, UInt64?)? {
        isReady && !held.isEmpty ? held.removeFirst() : nil
    }
}
