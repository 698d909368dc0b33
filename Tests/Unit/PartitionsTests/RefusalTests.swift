import Homeserver
import KeyValue
import MatrixModel
import Partitions
import Primitives
import Projections
import TestLiterals
import Testing

/// Tests of proposals that the Raft core refuses, which it may do at any time. No decision may
/// depend on a refused proposal, and no outbox message may be lost.
@Suite("Refused proposals")
struct RefusalTests {
    private func host() throws -> (TestScheduler, RoomCreation) {
        var host = try TestScheduler(Disks(), seed: 5)
        try RoomCreation.account(RoomCreation.alice, on: &host)
        try RoomCreation.account(RoomCreation.bob, on: &host)
        try host.settle()
        return (host, try RoomCreation(.v11, on: host))
    }

    private func message(_ text: String, _ id: UInt64, _ host: TestScheduler) throws -> Command {
        let alice = try RoomCreation.member(RoomCreation.alice, host)
        return Command(
            id: CommandID(high: 9, low: id),
            resultLifetime: Command.clientLifetime,
            action: .sendEvent(
                SendEvent(
                    roomID: "!room:t.example",
                    sender: alice.userID,
                    senderKeyID: alice.keyID,
                    draft: EventIntent(
                        type: "m.room.message",
                        content: Array(#"{"body":"\#(text)"}"#.utf8)
                    )
                )
            )
        )
    }

    private func messages(_ host: TestScheduler) throws -> [StoredEvent] {
        let reader = host.home(of: "!room:t.example" as RoomID)
        let room = try #require(try reader.room("!room:t.example"))
        var events: [StoredEvent] = []
        try reader.timeline(of: room, from: .zero, to: .end, reverse: false) {
            if $0.event.type == "m.room.message" { events.append($0.event) }
            return true
        }
        return events
    }

    @Test("A refused proposal does not make the leader forget an entry in flight")
    func inFlight() throws {
        var (host, flow) = try host()
        _ = try host.perform(flow.create, in: flow.partition)
        try host.settle()
        // In one iteration, the first command is proposed, the second is refused and the first is
        // repeated.
        let first = try message("first", 1, host)
        let tokens = [host.submit(first, to: flow.partition)]
        host.put(.acceptProposals(false))
        let refused = host.submit(try message("second", 2, host), to: flow.partition)
        host.put(.acceptProposals(true))
        let again = host.submit(first, to: flow.partition)
        let third = host.submit(try message("third", 3, host), to: flow.partition)
        guard case .completed(.event(let id), _) = try host.outcome(of: tokens[0]),
            case .unavailable = try host.outcome(of: refused)
        else {
            Issue.record("the first is taken on, the second is not")
            return
        }
        for token in [again, third] {
            // These commands must not be decided on a state that lacks the first command.
            guard case .unavailable = try host.outcome(of: token) else {
                Issue.record("the decision ignored the in-flight entry")
                return
            }
        }
        guard case .completed(.event(id), _) = try host.perform(first, in: flow.partition) else {
            Issue.record("another answer")
            return
        }
        _ = try host.perform(try message("third", 3, host), in: flow.partition)
        let events = try messages(host)
        #expect(events.map(\.eventID).first == id)
        #expect(events.count == 2)
        #expect(events[1].previousEvents == [id])
        #expect(events[1].depth == events[0].depth + 1)
    }

    @Test("A refused outbox message is delivered again")
    func redelivered() throws {
        var (host, flow) = try host()
        let token = host.submit(flow.create, to: flow.partition)
        // The room's entry is proposed, and then every partition refuses the resulting messages.
        try host.pass()
        host.put(.acceptProposals(false))
        guard case .completed(.room(let room), _) = try host.outcome(of: token) else {
            Issue.record("no room")
            return
        }
        let half = try RoomCreation.observed(host)
        #expect(half.rooms == [room])
        #expect(half.memberships == [])
        host.put(.acceptProposals(true))
        try host.settle()
        #expect(try RoomCreation.observed(host) == RoomCreation.complete(room))
    }

    @Test("A command with more facts than an entry can hold is rejected without effect")
    func tooLarge() throws {
        var (host, flow) = try host()
        guard
            case .completed(.room(let room), _) = try host.perform(flow.create, in: flow.partition)
        else {
            Issue.record("no room")
            return
        }
        try host.settle()
        // Make Alice a member of as many rooms as an entry can hold facts. Deactivation sends a
        // message to each room.
        let keys = host.home(of: RoomCreation.alice).keys
        let one = keys.membership(RoomCreation.alice, room).bytes
        let row = try #require(try host.disks.state.get(one, in: .state))
        var batch = WriteBatch()
        for number in 0..<EntryBody.factsMax {
            let key = keys.membership(RoomCreation.alice, "!other\(number):t.example").bytes
            batch.put(key, row, in: .state)
        }
        try host.disks.state.write(batch, sync: false)
        let before = try host.recorded().count
        let partition = host.map.partition(of: RoomCreation.alice)
        func run(_ id: UInt64, _ action: Command.Action) throws -> CommandOutcome {
            let command = Command(
                id: CommandID(high: 7, low: id),
                resultLifetime: Command.generatedIDLifetime,
                action: action
            )
            return try host.perform(command, in: partition)
        }
        guard
            case .rejected(let error) = try run(
                1,
                .deactivateAccount(DeactivateAccount(userID: RoomCreation.alice, erase: false))
            )
        else {
            Issue.record("an entry that no replica could read")
            return
        }
        #expect(error.code == .tooLarge)
        #expect(try host.recorded().count == before)
        guard
            case .completed = try run(
                2,
                .storeFilter(
                    StoreFilter(
                        userID: RoomCreation.alice,
                        filterID: "1",
                        content: Array("{}".utf8)
                    )
                )
            )
        else {
            Issue.record("the account takes nothing more")
            return
        }
    }

    @Test("Refused commands have no effect, and reads continue")
    func noTrace() throws {
        var (host, flow) = try host()
        let before = try host.recorded().count
        host.put(.acceptProposals(false))
        for command in [flow.create, flow.reserve] {
            let partition =
                command.id == flow.create.id
                ? flow.partition : host.map.partition(of: RoomCreation.alias)
            let token = host.submit(command, to: partition)
            guard case .unavailable = try host.outcome(of: token) else {
                Issue.record("taken on")
                return
            }
        }
        #expect(try host.recorded().count == before)
        #expect(try RoomCreation.observed(host) == RoomCreation.ObservedState())
        host.put(.acceptProposals(true))
        guard case .completed = try host.perform(flow.create, in: flow.partition) else {
            Issue.record("not taken on again")
            return
        }
    }
}
