import Homeserver
import MatrixModel
import MultiRaft
import Partitions
import Primitives
import Projections
import TestLiterals
import Testing

/// Tests of the two-step creation of room aliases, especially confirmations that arrive late.
@Suite("Room alias reservation and confirmation")
struct AliasTests {
    private let alias: RoomAlias = "#tea:test.example"
    private let anna: UserID = "@anna:test.example"
    private let ben: UserID = "@ben:test.example"
    private let annasRoom: RoomID = "!annas:test.example"
    private let bensRoom: RoomID = "!bens:test.example"

    /// Submits a command, completes all pending writes and returns the outcome.
    private func run(
        _ action: Command.Action,
        _ number: UInt64,
        in world: inout SchedulerFixture
    ) throws -> CommandOutcome {
        let command = Command(
            id: CommandID(high: 9, low: number),
            resultLifetime: 1_000,
            action: action
        )
        var responses = try world.run([
            .command(SchedulerFixture.partition, command, token: number)
        ]).responses
        while !world.unwritten.isEmpty { responses += try world.sync().responses }
        for case .command(number, let outcome) in responses { return outcome }
        Issue.record("command \(number) was not answered")
        return .outcomeUnknown
    }

    private func reserve(
        _ room: RoomID,
        by user: UserID,
        _ number: UInt64,
        in world: inout SchedulerFixture
    ) throws {
        let outcome = try run(
            .reserveAlias(ReserveAlias(alias: alias, roomID: room, creator: user, confirm: false)),
            number,
            in: &world
        )
        guard case .completed = outcome else {
            Issue.record("\(user) got no reservation: \(outcome)")
            return
        }
    }

    /// Delivers an alias confirmation as the outbox of the room's partition would.
    private func confirm(
        _ room: RoomID,
        by user: UserID,
        from source: UInt16,
        _ number: UInt64,
        in world: inout SchedulerFixture
    ) throws {
        let fact = AliasConfirmed(alias: alias, roomID: room, creator: user)
        let outcome = try run(
            .deliverMessage(
                DeliverMessage(
                    source: PartitionID(source),
                    sequence: 1,
                    after: nil,
                    message: .aliasConfirmed(fact)
                )
            ),
            number,
            in: &world
        )
        guard case .completed = outcome else {
            Issue.record("a message of an outbox must not be refused: \(outcome)")
            return
        }
        let reader = StateReader(.first(of: SchedulerFixture.partition), world.memory.state)
        #expect(
            try reader.counter(reader.keys.inboxSequence(PartitionID(source))) == 1,
            "what is not wanted is received all the same, or it would block the rest"
        )
    }

    private func owner(in world: SchedulerFixture) throws -> (room: RoomID, isConfirmed: Bool)? {
        try StateReader(.first(of: SchedulerFixture.partition), world.memory.state).alias(alias)
            .map { ($0.roomID, $0.isConfirmed) }
    }

    @Test("A late confirmation does not take an alias from its new owner")
    func lateAfterOwner() throws {
        var world = try SchedulerFixture()
        try reserve(annasRoom, by: anna, 1, in: &world)
        world.wall = world.wall.adding(milliseconds: 61_000)
        try reserve(bensRoom, by: ben, 2, in: &world)
        try confirm(bensRoom, by: ben, from: 2, 3, in: &world)
        try confirm(annasRoom, by: anna, from: 3, 4, in: &world)
        let owner = try #require(try owner(in: world))
        #expect(owner == (bensRoom, true))
    }

    @Test("A late confirmation does not override a newer reservation")
    func lateAfterReservation() throws {
        var world = try SchedulerFixture()
        try reserve(annasRoom, by: anna, 1, in: &world)
        world.wall = world.wall.adding(milliseconds: 61_000)
        try reserve(bensRoom, by: ben, 2, in: &world)
        try confirm(annasRoom, by: anna, from: 3, 3, in: &world)
        #expect(try #require(try owner(in: world)) == (bensRoom, false))
        try confirm(bensRoom, by: ben, from: 2, 4, in: &world)
        #expect(try #require(try owner(in: world)) == (bensRoom, true))
    }

    @Test("A late confirmation succeeds if the alias is still free")
    func lateAndFree() throws {
        var world = try SchedulerFixture()
        try reserve(annasRoom, by: anna, 1, in: &world)
        world.wall = world.wall.adding(milliseconds: 61_000)
        try confirm(annasRoom, by: anna, from: 3, 2, in: &world)
        #expect(try #require(try owner(in: world)) == (annasRoom, true))
        // A second delivery from another source leaves the owner unchanged.
        try confirm(annasRoom, by: anna, from: 4, 3, in: &world)
        #expect(try #require(try owner(in: world)) == (annasRoom, true))
    }

    @Test("An alias reserved with a placeholder room ID can be confirmed with the final ID")
    func placeholder() throws {
        var world = try SchedulerFixture()
        try reserve("!placeholder", by: anna, 1, in: &world)
        try confirm("!hashed", by: anna, from: 3, 2, in: &world)
        #expect(try #require(try owner(in: world)) == ("!hashed", true))
    }

    @Test("A reserved alias cannot be reserved by another user")
    func held() throws {
        var world = try SchedulerFixture()
        try reserve(annasRoom, by: anna, 1, in: &world)
        let outcome = try run(
            .reserveAlias(
                ReserveAlias(alias: alias, roomID: bensRoom, creator: ben, confirm: false)
            ),
            2,
            in: &world
        )
        guard case .rejected = outcome else {
            Issue.record("reserved twice")
            return
        }
    }
}
