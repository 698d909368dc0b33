import Homeserver
import Primitives
import Projections
import Raft

/// Times delayed events on the leader. See `Specs/Reference/MatrixBehaviour.md#delayed-events`.
extension PartitionReplica {
    /// Proposes the delayed events whose delay has passed. Returns whether there were any.
    mutating func fireDelayedEvents(
        _ reading: ClockReading,
        into output: inout SchedulerOutput
    ) throws -> Bool {
        guard isReady, decider.map.isData(id) else { return false }
        if delayTimers == nil {
            // The timers follow the applied entries from now on, so the rows must be complete.
            guard visible == applied else { return false }
            // The previous leader's restarts are unknown, so short delays start again in full.
            var timers = DelayTimers(at: reading.tick)
            try decider.rows.delayTimings { timers.set($0, $1, at: reading.tick) }
            delayTimers = timers
        }
        let due = delayTimers?.takeDue(reading) ?? []
        for event in due {
            let command = Command(
                id: CommandID(high: 3 << 32, low: event.number),
                resultLifetime: 0,
                action: .fireDelayedEvent(FireDelayedEvent(event))
            )
            try handle(command, nil, nil, nil, reading, into: &output)
        }
        return !due.isEmpty
    }

    /// Returns whether a command would fire a delayed event that is not due by this term's timers.
    /// The event may have been restarted while the command waited for its scope.
    func firesEarly(_ command: Command, _ reading: ClockReading) -> Bool {
        guard case .fireDelayedEvent(let fire) = command.action else { return false }
        return delayTimers?.isDue(fire.id, reading) != true
    }

    /// Restarts a timer without a log entry, and responds once a read barrier has confirmed that
    /// this replica still leads. A later leader is then elected after the restart arrived, so the
    /// full delay that it starts covers the restart.
    mutating func restartTimer(_ event: DelayedEventID, token: UInt64?, _ reading: ClockReading) {
        delayTimers?.restart(event, at: reading.tick)
        guard let token else { return }
        unconfirmedRestarts.insert(token)
        raft.readIndex(token: token)
    }

    /// Handles the result of a ReadIndex request, which belongs to either a read or a restart.
    ///
    /// - Parameter index: The read index, or nil if Raft dropped the request.
    mutating func finishReadIndex(
        _ token: UInt64,
        _ index: LogIndex?,
        _ output: inout SchedulerOutput
    ) {
        if unconfirmedRestarts.remove(token) != nil {
            let outcome = index.map { CommandOutcome.completed(.done, $0) }
            respond(token, outcome ?? .unavailable("the leader changed"), &output)
        } else if let index {
            reads.append((token, index))
        } else {
            output.responses.append(.read(token: token, nil))
        }
    }
}

extension ReplicaScheduler {
    /// Fires the due delayed events of all partitions that this node leads.
    mutating func fireDelayedEvents(
        _ reading: ClockReading,
        _ output: inout SchedulerOutput
    ) throws {
        for id in partitions {
            if try with(id, { try $0.fireDelayedEvents(reading, into: &output) }) == true {
                touch(id)
            }
        }
    }
}
