import Homeserver
import MatrixModel
import MultiRaft
import Partitions
import Primitives
import Projections

/// The record of a run's delivery cursors: what was acknowledged to nodes, and what was committed.
struct DeliveryCursorHistory {
    private static let invariant = "each revision of a delivery cursor is committed once"

    var random: RandomStreams
    let acknowledged = Shared<[DeliveryCursorSet]>([])
    /// The committed revisions of each account's cursor, in order.
    private(set) var committed: [UserID: [DeliveryCursor]] = [:]

    init(_ random: RandomStreams) { self.random = random }

    mutating func observe(_ entry: ApplyInput) throws(Violation) {
        for case .deliveryCursorSet(let fact) in entry.facts {
            let count = committed[fact.userID]?.count ?? 0
            guard fact.row.revision == UInt64(count) + 1 else {
                throw Violation(
                    Self.invariant,
                    "entry \(entry.index) sets revision \(fact.row.revision) after \(count)"
                )
            }
            committed[fact.userID, default: []].append(fact.row)
        }
    }

    func checkAcknowledged() throws(Violation) {
        for change in acknowledged.change({ $0 })
        where committed[change.userID]?.contains(change.row) != true {
            throw Violation(
                Self.invariant,
                "revision \(change.row.revision) was acknowledged, but is not in the log"
            )
        }
    }
}

/// The workload of delivery cursors. Its commands are not retried.
extension Simulation {
    /// Lets two nodes advance the same cursor from their own rows, as a deposed leader and its
    /// successor would.
    func advanceDeliveryCursor() throws {
        guard !isHealed, let user = population.clients.first?.user else { return }
        let pause = delivery.random.within(Span.milliseconds(200)...Span.milliseconds(1_500))
        events.add(.delivery, at: now + pause)
        let partition = self.partition(of: user)
        for _ in 0..<2 {
            let number = delivery.random.one(of: present)
            guard let process = nodes[number].process, process.readPath != nil,
                nodes[number].pausedUntil <= now
            else { continue }
            let view = process.node.view()
            guard !view.withheld.contains(partition) else { continue }
            var cursor = try view.reader(partition).deliveryCursor(of: user) ?? DeliveryCursor()
            cursor.revision += 1
            let transaction = DeliveryCursor.PendingTransaction(
                id: "\(number)-\(now)",
                events: [.init(roomID: RoomID(trusted: "!r:t"), position: .zero)],
                failure: .init(since: .zero, reason: "refused")
            )
            // The rows of the dead-letter queue are written and deleted, and replicas must agree.
            if cursor.revision % 4 == 0 { cursor.setAside = cursor.setAside.suffix(0) }
            let refused = cursor.setAside(transaction)
            cursor.pending = [transaction]
            let advance = AdvanceDeliveryCursor(userID: user, cursor: cursor, setAside: refused)
            let command = Command(
                id: process.node.mintCommandID(),
                resultLifetime: Command.generatedIDLifetime,
                action: .advanceDeliveryCursor(advance)
            )
            process.node.submit(command, to: partition) { [history = delivery.acknowledged] in
                if case .completed = $0 { history.change { $0.append(advance.change) } }
            }
            wake(number)
        }
    }
}
