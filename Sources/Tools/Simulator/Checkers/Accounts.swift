import Homeserver
import KeyValue
import MatrixModel
import MessageLog
import MultiRaft
import Partitions
import Primitives
import Projections
import Reading

/// The accounts at the end: what people were told, held against the logs that all nodes agree on.
extension Simulation {
    func settleAccounts() throws {
        let node = nodes[present[0]]
        var queued: [Pair: UInt64] = [:]
        var received: [Pair: UInt64] = [:]
        for partition in places.partitions.sorted() {
            let log = try MessageLog.recover(partition, from: node.disk.log, mark: nil).log
            var answers: [CommandID: (index: LogIndex, answer: [UInt8])] = [:]
            for record in try log.entries(log.firstIndex..<log.lastIndex.next, maxBytes: .max) {
                for fact in try FoldInput(record).facts {
                    switch fact {
                    case .commandAnswered(let one):
                        let earlier = answers.updateValue(
                            (record.index, one.answer),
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
            try check(answers, of: partition)
        }
        try checkActs()
        for (pair, count) in received where count > queued[pair, default: 0] {
            throw Violation(
                "no effect without its cause",
                "\(pair.target) folded \(count) messages of \(pair.source), which queued "
                    + "\(queued[pair, default: 0])"
            )
        }
    }

    /// What devices were told by one sync after the other, held against whole timelines.
    func checkFollowers() throws {
        guard let rows = nodes[present[0]].process?.node.view() else { return }
        var timelines: [Int: [EventID]] = [:]
        for client in people.clients {
            guard var follower = client.follower else { continue }
            if !nodes[follower.node].standing.isThere { follower.node = next(after: follower.node) }
            guard let reading = nodes[follower.node].process?.reading else { continue }
            // What they had no time to ask for.
            var letters = -1
            while letters < follower.correspondence.letterCount {
                letters = follower.correspondence.letterCount
                try follower.hear(try reading.look(request(of: client, follower)), at: now)
            }
            try checkCorrespondence(of: client, follower.correspondence)
            if let (room, users) = follower.typists.min(by: { $0.key < $1.key }) {
                throw Violation(
                    "nobody types for ever",
                    "node \(nodes[follower.node].id) never told \(client.user) that \(users) have "
                        + "stopped in \(room)"
                )
            }
            for number in client.rooms {
                let room = people.rooms[number]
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
        _ answers: [CommandID: (index: LogIndex, answer: [UInt8])],
        of partition: PartitionID
    ) throws {
        var inOrder: [(index: LogIndex, one: Acknowledged)] = []
        for one in people.acknowledged where one.partition == partition {
            guard let recorded = answers[one.command] else {
                throw Violation(
                    "what was acknowledged stays",
                    "\(one.goal) was answered, and is not in the log of \(partition)"
                )
            }
            guard recorded.answer == one.answer.encoded else {
                throw Violation(
                    "a command has one answer",
                    "\(one.goal) of \(partition) was answered \(one.answer), and record "
                        + "\(recorded.index) says \(try CommandAnswer(recorded.answer))"
                )
            }
            inOrder.append((recorded.index, one))
        }
        inOrder.sort { $0.index < $1.index }
        // Whoever asked after somebody else had their answer comes after them.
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
