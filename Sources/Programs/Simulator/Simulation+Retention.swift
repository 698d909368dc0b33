import Homeserver
import MatrixModel
import MultiRaft
import Partitions
import Primitives
import Projections
import Queries

/// The workload of expiry, legal holds and redactions, and the checks of what remains.
///
/// These commands are not retried, and their outcomes are ignored. The checks rely on the committed
/// log instead.
extension Simulation {
    /// Runs the expiry planner on any node. It sometimes also changes a hold or redacts a message
    /// at the same moment, so that the commands race.
    func runRetention() throws {
        guard !isHealed, let lifetime = options.lifetimeMilliseconds else { return }
        let pause = retentionRandom.within(Span.milliseconds(200)...Span.milliseconds(1_500))
        events.add(.retention, at: now + pause)
        let number = retentionRandom.one(of: present)
        guard let process = nodes[number].process, process.readPath != nil,
            nodes[number].pausedUntil <= now, !retention.rooms.isEmpty
        else { return }
        func submit(_ action: Command.Action, in room: RoomID) {
            let command = Command(
                id: process.node.mintCommandID(),
                resultLifetime: Command.generatedIDLifetime,
                action: action
            )
            process.node.submit(command, to: map.partition(of: room)) { _ in }
        }
        let room = retentionRandom.one(of: retention.rooms.keys.sorted())
        if retentionRandom.happens(.perMille(300)) {
            let isHeld = retention.rooms[room]?.isHeld == true
            submit(.setLegalHold(SetLegalHold(roomID: room, isHeld: !isHeld)), in: room)
        }
        if let redaction = anyRedaction(in: room) { submit(.sendEvent(redaction), in: room) }
        let time = process.node.time.wall()
        retention.cutoff = max(retention.cutoff, time.subtracting(milliseconds: lifetime))
        let planner = ExpiryPlanner(
            policy: RetentionPolicy(defaultLifetime: lifetime),
            now: time,
            delayMilliseconds: 0
        )
        let view = process.node.view()
        for partition in map.all where !view.withheld.contains(partition) {
            for command in try planner.commands(in: view.reader(partition)) {
                submit(.expireEvents(command), in: command.roomID)
            }
        }
        wake(number)
    }

    /// Occasionally returns a redaction of a recent message by its sender.
    private func anyRedaction(in room: RoomID) -> SendEvent? {
        guard retentionRandom.happens(.perMille(500)),
            let recent = retention.rooms[room]?.events.suffix(20)
        else { return nil }
        let target = retentionRandom.one(of: Array(recent)).event
        guard target.type == "m.room.message",
            let client = population.clients.first(where: { $0.user == target.sender })
        else { return nil }
        return SendEvent(
            roomID: room,
            sender: client.user,
            senderKeyID: target.senderKeyID,
            deviceID: client.device,
            transactionID: "r\(now)",
            draft: EventIntent(
                type: "m.room.redaction",
                content: Array(#"{"redacts":"\#(target.eventID.raw)"}"#.utf8),
                redacts: target.eventID
            ),
            returnsRoomID: false
        )
    }

    /// Checks that the rows contain exactly the events that have not expired and the originals that
    /// a hold preserves, and that no node serves an expired event from a cache.
    func checkRetainedEvents() throws {
        guard let view = nodes[present[0]].process?.node.view() else { return }
        for (id, room) in retention.rooms.sorted(by: { $0.key < $1.key }) {
            try check(room, id, against: view.reader(map.partition(of: id)))
        }
        guard !retention.expired.isEmpty else { return }
        for number in present {
            let client = population.clients[number % population.clients.count]
            guard let readPath = nodes[number].process?.readPath, client.hasAccount else {
                continue
            }
            var first = SimulatedSyncClient(node: number)
            try first.receive(try readPath.syncNow(request(of: client, first)), at: now)
            let served = first.rooms.values.flatMap(\.events)
            guard let event = served.filter(retention.expired.contains).min() else { continue }
            throw Violation(
                "no expired event reappears",
                "node \(nodes[number].id) returned \(event) in an initial sync"
            )
        }
    }

    private func check(
        _ room: RetentionChecker.Room,
        _ id: RoomID,
        against rows: StateReader
    ) throws {
        guard let row = try rows.room(id) else {
            throw Violation("only expiry deletes events", "\(id) does not exist")
        }
        var stored: [EventID: StoredEvent] = [:]
        try rows.timeline(of: row, from: .zero, to: .end, reverse: false) {
            stored[$0.event.eventID] = $0.event
            return true
        }
        let replies = stored.values.compactMap(\.relation).filter { $0.kind == Relation.thread }
        let roots = Set(replies.map(\.eventID))
        for (position, event) in room.events {
            let name = "\(event.eventID) of \(id)"
            let found = stored[event.eventID]
            if retention.expired.contains(event.eventID) {
                let isEmptyRoot = roots.contains(event.eventID) && found?.senderSealed == []
                guard found == nil || isEmptyRoot else {
                    throw Violation("no expired event reappears", name)
                }
            } else {
                guard let found else { throw Violation("only expiry deletes events", name) }
                guard
                    room.redacted.contains(event.eventID) == found.senderSealed.isEmpty
                        || event.type != "m.room.message"
                else { throw Violation("exactly the redacted messages lose their content", name) }
            }
            let expected = room.preserved.contains(event.eventID) ? event.senderSealed : nil
            guard try rows.heldOriginal(at: position, in: row)?.senderSealed == expected else {
                throw Violation("a legal hold preserves redacted events until it is lifted", name)
            }
        }
    }
}
