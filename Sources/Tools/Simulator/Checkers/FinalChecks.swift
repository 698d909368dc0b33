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
        let node = nodes[present[0]]
        var queued: [Pair: UInt64] = [:]
        var received: [Pair: UInt64] = [:]
        for partition in slots.partitions.sorted() {
            let log = try MessageLog.recover(partition, from: node.disk.log, watermark: nil).log
            var results: [CommandID: (index: LogIndex, answer: [UInt8])] = [:]
            for record in try log.entries(log.firstIndex..<log.lastIndex.next, maxBytes: .max) {
                for fact in try ApplyInput(record).facts {
                    switch fact {
                    case .commandCompleted(let one):
                        let earlier = results.updateValue(
                            (record.index, one.result),
                            forKey: one.command
                        )
                        guard earlier == nil else {
                            throw Violation(
                                "a command happens once",
                                "command \(one.command) of \(partition) happened at "
                                    + "\(earlier!.index) and at \(record.index)"
                            )
                        }
                    case .outboxQueued(let message):
                        queued[Pair(partition, PartitionID(message.target)), default: 0] += 1
                    case .outboxReceived(let message):
                        let pair = Pair(PartitionID(message.source), partition)
                        let expected = received[pair, default: 0] + 1
                        guard message.sequence == expected else {
                            throw Violation(
                                "messages between partitions come in order, each once",
                                "\(partition) folded \(message.sequence) of \(message.source) "
                                    + "where \(expected) was next"
                            )
                        }
                        received[pair] = expected
                    default: break
                    }
                }
            }
            try check(results, of: partition)
        }
        try checkAuditEntries()
        for (pair, count) in received where count > queued[pair, default: 0] {
            throw Violation(
                "no effect without its cause",
                "\(pair.target) folded \(count) messages of \(pair.source), which queued "
                    + "\(queued[pair, default: 0])"
            )
        }
    }

    /// Compares the events that each device received through successive `/sync` requests with the
    /// complete room timelines.
    func checkSyncClients() throws {
        guard let rows = nodes[present[0]].process?.node.view() else { return }
        var timelines: [Int: [EventID]] = [:]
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
            try checkE2EEInbox(of: client, follower.e2eeInbox)
            if let (room, users) = follower.typists.min(by: { $0.key < $1.key }) {
                throw Violation(
                    "nobody types for ever",
                    "node \(nodes[follower.node].id) never told \(client.user) that \(users) have "
                        + "stopped in \(room)"
                )
            }
            for number in client.rooms {
                let room = population.rooms[number]
                let known = try timelines[number] ?? timeline(of: room, rows.reader(room.partition))
                timelines[number] = known
                try follower.check(room.id, against: known)
            }
        }
    }

    func timeline(
        of room: Population.Room,
        _ rows: StateReader
    ) throws -> [EventID] {
        guard let row = try rows.room(room.id) else { return [] }
        var events: [EventID] = []
        try rows.timeline(of: row, from: .zero, to: .end, reverse: false) {
            events.append($0.event.eventID)
            return true
        }
        return events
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
                throw Violation(
                    "what was acknowledged stays",
                    "\(one.goal) was answered, and is not in the log of \(partition)"
                )
            }
            guard recorded.answer == one.result.encoded else {
                throw Violation(
                    "a command has one answer",
                    "\(one.goal) of \(partition) was answered \(one.result), and record "
                        + "\(recorded.index) says \(try CommandResult(recorded.answer))"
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
                    "what was answered first comes first",
                    "record \(latest.index) of \(partition) was asked for after \(index) had been "
                        + "answered"
                )
            }
            if one.began > latest.began { latest = (one.began, index) }
        }
    }
}
