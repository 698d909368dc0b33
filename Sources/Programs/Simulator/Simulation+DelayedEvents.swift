import Homeserver
import MatrixModel
import MultiRaft
import Partitions
import Primitives
import Projections

/// The record of a run's delayed events: what was acknowledged to clients, and what was committed.
struct DelayedEventHistory {
    /// The event type of all delayed events in a simulation.
    static let type: ByteString = "sim.delayed"

    /// A delayed event whose scheduling was acknowledged.
    struct Acknowledged: Sendable {
        let id: DelayedEventID
        let transactionID: ByteString
        let delayMilliseconds: UInt64
        /// The time at which the scheduling or the latest acknowledged restart was submitted.
        var restartedAt: UInt64
        var isCancelRequested = false
        var isCancelled = false
    }

    var random: RandomStreams
    let acknowledged = Shared<[Acknowledged]>([])
    /// The events that are scheduled in the committed log and not yet removed.
    private(set) var pending: Set<DelayedEventID> = []
    /// The time at which the removal of each event was committed.
    private(set) var removedAt: [DelayedEventID: UInt64] = [:]
    /// The transaction IDs of the events that rooms have appended.
    private(set) var sent: Set<ByteString> = []

    init(_ random: RandomStreams) { self.random = random }

    mutating func observe(_ entry: ApplyInput, at now: UInt64) throws(Violation) {
        for fact in entry.facts {
            switch fact {
            case .delayedEventScheduled(let fact): pending.insert(fact.id)
            case .delayedEventRemoved(let fact):
                pending.remove(fact.id)
                removedAt[fact.id] = now
            case .eventAppended(let fact) where fact.event.type == Self.type:
                guard let name = fact.event.transactionID, sent.insert(name).inserted else {
                    throw Violation(
                        "a delayed event is sent exactly once, unless it is cancelled",
                        "\(fact.event.eventID) repeats an earlier event"
                    )
                }
            default: break
            }
        }
    }
}

/// The workload of delayed events and their checks. Its commands are not retried.
extension Simulation {
    /// Schedules, restarts or cancels a delayed event on any node.
    func runDelayedEvents() throws {
        guard !isHealed else { return }
        let pause = delayed.random.within(Span.milliseconds(30)...Span.milliseconds(250))
        events.add(.delayedEvents, at: now + pause)
        let number = delayed.random.one(of: present)
        guard let process = nodes[number].process, process.readPath != nil,
            nodes[number].pausedUntil <= now
        else { return }
        func submit(
            _ action: Command.Action,
            of user: UserID,
            _ completed: @escaping @Sendable (CommandResult) -> Void
        ) {
            let command = Command(
                id: process.node.mintCommandID(),
                resultLifetime: Command.generatedIDLifetime,
                action: action
            )
            process.node.submit(command, to: partition(of: user)) {
                if case .completed(let result, _) = $0 { completed(result) }
            }
            wake(number)
        }
        let (history, began) = (delayed.acknowledged, now)
        let count = history.change { $0.count }
        if count == 0 || delayed.random.happens(.perMille(100)) {
            guard let schedule = try anyDelayedEvent(known: process.node.view()) else { return }
            return submit(.scheduleDelayedEvent(schedule), of: schedule.userID) { result in
                guard case .text(let text) = result, let number = UInt64(text) else { return }
                let event = DelayedEventHistory.Acknowledged(
                    id: DelayedEventID(userID: schedule.userID, number: number),
                    transactionID: schedule.event.send.transactionID ?? "",
                    delayMilliseconds: schedule.delayMilliseconds,
                    restartedAt: began
                )
                history.change { $0.append(event) }
            }
        }
        // Only the latest events are restarted, so the earlier ones fall silent and fire.
        let index = count - 1 - delayed.random.below(min(count, 4))
        let id = history.change { $0[index].id }
        if delayed.random.happens(.perMille(20)) {
            history.change { $0[index].isCancelRequested = true }
            submit(.finishDelayedEvent(FinishDelayedEvent(id, sends: false)), of: id.userID) { _ in
                history.change { $0[index].isCancelled = true }
            }
        } else {
            submit(.restartDelayedEvent(RestartDelayedEvent(id)), of: id.userID) { _ in
                history.change { $0[index].restartedAt = max($0[index].restartedAt, began) }
            }
        }
    }

    /// Returns a command that schedules an event of any client in one of its rooms.
    private func anyDelayedEvent(
        known view: NodeView<SimulatedStore.View>
    ) throws -> ScheduleDelayedEvent? {
        let client = delayed.random.one(of: population.clients)
        guard let keyID = client.keyID, !client.rooms.isEmpty else { return nil }
        let room = population.rooms[delayed.random.one(of: client.rooms)]
        guard !view.withheld.contains(room.partition),
            let row = try view.reader(room.partition).room(room.id)
        else { return nil }
        let send = SendEvent(
            roomID: room.id,
            sender: client.user,
            senderKeyID: keyID,
            // A compromise of the server keys would discard the events of every device.
            deviceID: options.rotatesKeys ? nil : client.device,
            transactionID: "d\(now)",
            draft: EventIntent(type: DelayedEventHistory.type, content: Array("{}".utf8))
        )
        return ScheduleDelayedEvent(
            DelayedEvent(send),
            roomKeyID: row.keyID,
            delayMilliseconds: delayed.random.within(300...3_000)
        )
    }

    /// Checks that every acknowledged event was either sent or cancelled, and never sent early.
    func checkDelayedEvents() throws(Violation) {
        for event in delayed.acknowledged.change({ $0 }) {
            let isSent = delayed.sent.contains(event.transactionID)
            guard isSent ? !event.isCancelled : event.isCancelRequested else {
                throw Violation(
                    "a delayed event is sent exactly once, unless it is cancelled",
                    "\(event.transactionID) was \(isSent ? "cancelled and sent" : "never sent")"
                )
            }
            // The leader measures the delay with a clock that can run fast.
            let delay =
                Span.milliseconds(event.delayMilliseconds)
                - event.delayMilliseconds * options.driftPerMillion
            if isSent, let fired = delayed.removedAt[event.id], fired < event.restartedAt + delay {
                throw Violation(
                    "a delayed event is never sent early",
                    "\(event.transactionID) has a delay of \(event.delayMilliseconds) ms and was "
                        + "restarted at \(Span.text(event.restartedAt)), but fired at "
                        + Span.text(fired)
                )
            }
        }
    }
}
