import Homeserver
import KeyValue
import MatrixModel
import MessageLog
import MultiRaft
import Partitions
import Primitives
import Projections
import Queries

/// The final checks of a run, which compare the responses that clients received with the replicated
/// logs.
extension Simulation {
    /// Checks that every command ran at most once, that every acknowledged command is in the log,
    /// and that outbox messages were delivered once and in order.
    func checkFinalLogs() throws {
        var queued: [Pair: UInt64] = [:]
        var received: [Pair: UInt64] = [:]
        for partition in slots.partitions.sorted() {
            var results: [CommandID: (index: LogIndex, answer: [UInt8])] = [:]
            for record in references[slots[partition]].entries {
                for fact in record.facts {
                    switch fact {
                    case .commandCompleted(let one):
                        let earlier = results.updateValue(
                            (record.index, one.result),
                            forKey: one.command
                        )
                        guard earlier == nil else {
                            throw Violation(
                                "a command takes effect once",
                                "command \(one.command) of \(partition) took effect at "
                                    + "\(earlier!.index) and at \(record.index)"
                            )
                        }
                    case .outboxQueued(let message):
                        queued[Pair(partition, PartitionID(message.target)), default: 0] += 1
                    case .outboxReceived(let message):
                        let pair = Pair(PartitionID(message.source), partition)
                        let expected = received[pair, default: 0] + 1
                        let maySkip = !recovery.restarted.isDisjoint(with: [pair.source, partition])
                        guard maySkip ? message.sequence >= expected : message.sequence == expected
                        else {
                            throw Violation(
                                "outbox messages arrive once and in order",
                                "\(partition) applied message \(message.sequence) from "
                                    + "\(message.source), but expected \(expected)"
                            )
                        }
                        received[pair] = message.sequence
                    default: break
                    }
                }
            }
            try check(results, of: partition)
        }
        try checkAuditEntries()
        for (pair, count) in received
        where count > queued[pair, default: 0] && !recovery.restarted.contains(pair.source) {
            throw Violation(
                "only queued outbox messages are applied",
                "\(pair.target) applied \(count) messages from \(pair.source), which queued "
                    + "\(queued[pair, default: 0])"
            )
        }
    }

    /// Compares the events that each device received through successive `/sync` requests with the
    /// complete room timelines.
    func checkSyncClients() throws {
        for client in population.clients {
            guard var follower = client.syncClient else { continue }
            if !nodes[follower.node].state.isPresent { follower.node = next(after: follower.node) }
            guard let reading = nodes[follower.node].process?.readPath else { continue }
            // Fetch the updates that the client had not yet requested when the run ended.
            var messageCount = -1
            while messageCount < follower.e2eeInbox.messageCount {
                messageCount = follower.e2eeInbox.messageCount
                try follower.receive(try reading.syncNow(request(of: client, follower)), at: now)
            }
            try checkResets(of: client.user, follower)
            try checkE2EEInbox(of: client, follower.e2eeInbox)
            if let (room, users) = follower.typists.min(by: { $0.key < $1.key }) {
                throw Violation(
                    "every typing notification ends",
                    "node \(nodes[follower.node].id) never notified \(client.user) that "
                        + "\(users) stopped typing in \(room)"
                )
            }
            for number in client.rooms {
                let room = population.rooms[number].id
                try follower.check(
                    room,
                    against: retention.timeline(of: room),
                    expired: retention.expired
                )
            }
        }
    }

    private struct Pair: Hashable {
        let source: PartitionID
        let target: PartitionID
        init(_ source: PartitionID, _ target: PartitionID) {
            self.source = source
            self.target = target
        }
    }

    private func check(
        _ results: [CommandID: (index: LogIndex, answer: [UInt8])],
        of partition: PartitionID
    ) throws {
        var inOrder: [(index: LogIndex, one: AcknowledgedCommand)] = []
        for one in population.acknowledged where one.partition == partition {
            guard let recorded = results[one.command] else {
                // The join of a member is not written to the log.
                let isRepeated = recovery.abandonedJoins.contains {
                    ($0.client, $0.goal) == (one.client, one.goal) && results[$0.command] != nil
                }
                if isRepeated { continue }
                throw Violation(
                    "acknowledged writes are never lost",
                    "\(one.goal) was acknowledged, but is not in the log of \(partition)"
                )
            }
            guard recorded.answer == one.result.encoded else {
                throw Violation(
                    "a command always returns the same result",
                    "\(one.goal) of \(partition) returned \(one.result), but entry "
                        + "\(recorded.index) contains \(try CommandResult(recorded.answer))"
                )
            }
            inOrder.append((recorded.index, one))
        }
        inOrder.sort { $0.index < $1.index }
        // Linearisability: a request that began after another was acknowledged must follow it in
        // the log.
        var latest: (began: UInt64, index: LogIndex) = (0, .zero)
        for (index, one) in inOrder {
            guard one.ended >= latest.began else {
                throw Violation(
                    "log order agrees with acknowledgement order",
                    "entry \(latest.index) of \(partition) was requested after entry \(index) "
                        + "was acknowledged"
                )
            }
            if one.began > latest.began { latest = (one.began, index) }
        }
    }
}
