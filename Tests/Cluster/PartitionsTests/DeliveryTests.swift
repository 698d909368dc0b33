import Homeserver
import Keyspace
import MatrixModel
import Partitions
import Primitives
import Projections
import Raft
import Testing

@Suite("Messages between partitions while leaders change")
struct DeliveryTests {
    /// An account's partition tells a room's that a member has a new name. The room's leader has the
    /// message in its log, not committed, when the account's leader changes and hands it over again;
    /// then the room's leader is replaced, and the entry with it.
    @Test("A message is settled when its effect is committed, not when it is known")
    func knownIsNotRecorded() throws {
        let map = PartitionMap(count: 3)
        let source = map.partition(of: RoomCreation.alice)
        let target = try #require(map.all.first { $0 != source })
        var host = try TestHost(Disks(), seed: 1, shared: target)
        try RoomCreation.account(RoomCreation.alice, on: &host)
        try host.settle()
        let alice = try RoomCreation.member(RoomCreation.alice, host)
        let room = try create(by: alice, in: target, on: &host)
        try host.settle()

        // The room's partition can append and not commit.
        host.peers = { $0.kind == .append ? nil : TestHost.agree($0) }
        let committed = host.look(target) { $0.raft.commitIndex }
        let profile = SetProfile(userID: alice.userID, displayName: "Alice", avatarURL: nil)
        _ = host.submit(command(2, .setProfile(profile)), to: source)
        try host.run { $0.look(target) { $0.raft.last.index } > committed }

        // The account's leader changes, and knows only what its rows say.
        let end = host.look(source) { $0.raft.last.index }
        try host.follow(source, behind: end)
        host.campaign(source)
        try host.run { $0.look(source) { $0.isReady } }
        for _ in 0..<5 { try host.pass() }

        // The room's leader changes, and the entry is gone.
        try host.follow(target, behind: committed)
        host.peers = TestHost.agree
        host.campaign(target)
        try host.run { $0.look(target) { $0.isReady } }

        try host.settle()
        #expect(try members(of: room, host) == 2, "the join, and the new name")
    }

    /// A room's partition has recorded its creation, and its creator's account cannot hear of it yet.
    @Test(
        "Who asks for the same again waits as well until other partitions know what it means for them"
    )
    func askedAgain() throws {
        let map = PartitionMap(count: 3)
        let home = map.partition(of: RoomCreation.alice)
        let target = try #require(map.all.first { $0 != home })
        var host = try TestHost(Disks(), seed: 1, shared: home)
        try RoomCreation.account(RoomCreation.alice, on: &host)
        try host.settle()
        let alice = try RoomCreation.member(RoomCreation.alice, host)

        host.peers = { $0.kind == .append ? nil : TestHost.agree($0) }
        let before = host.look(target) { $0.raft.commitIndex }
        let first = host.submit(creation(by: alice), to: target)
        try host.run { $0.look(target) { $0.raft.commitIndex } > before }
        let again = host.submit(creation(by: alice), to: target)
        for _ in 0..<5 { try host.pass() }
        #expect(!host.isAnswered(first) && !host.isAnswered(again))

        host.peers = TestHost.agree
        let outcome = try host.outcome(of: again)
        #expect(try host.home(of: alice.userID).memberships(alice.userID).count == 1)
        guard case .answered(let answer, _) = outcome,
            case .answered(answer, _) = try host.outcome(of: first)
        else {
            Issue.record("\(outcome)")
            return
        }
    }

    @Test("A new name comes to many rooms a few at a time, and the account hears of them together")
    func manyRooms() throws {
        var settings = HostSettings()
        settings.messagesUnderWayInAll = 6
        var host = try TestHost(Disks(), seed: 1, settings: settings)
        try RoomCreation.account(RoomCreation.alice, on: &host)
        try host.settle()
        let alice = try RoomCreation.member(RoomCreation.alice, host)
        let rooms = try (0..<30).map { number in
            let target = host.map.all[number % host.map.all.count]
            return try create(UInt64(10 + number), by: alice, in: target, on: &host)
        }
        try host.settle()

        /// Entries that were ever proposed for rooms and accounts.
        func proposed() -> UInt64 {
            host.map.all.reduce(0) { sum, each in sum + host.look(each) { $0.raft.last.index.raw } }
        }
        let profile = SetProfile(userID: alice.userID, displayName: "Alice", avatarURL: nil)
        let home = host.map.partition(of: alice.userID)
        _ = host.submit(command(2, .setProfile(profile)), to: home)
        var (passes, most, before) = (0, UInt64(0), proposed() + 1)
        while try rooms.contains(where: { try members(of: $0, host) < 2 }) {
            try host.pass()
            passes += 1
            try #require(passes < 100)
            let now = proposed()
            most = max(most, now - min(before, now))
            before = now
        }
        // Two for each partition, and what their rooms say of it.
        #expect(most <= 12, "others' commands have to wait for more than a few")
        passes = 0
        while try !isTold(rooms, of: alice.userID, host) {
            try host.pass()
            passes += 1
            try #require(passes < 20, "the account hears of one room after the other")
        }
    }

    /// Whether the account knows the latest member event of every room.
    private func isTold(_ rooms: [RoomID], of user: UserID, _ host: TestHost) throws -> Bool {
        let home = host.home(of: user)
        return try rooms.allSatisfy { roomID in
            let reader = host.home(of: roomID)
            let room = try #require(try reader.room(roomID))
            let event = try reader.state("m.room.member", ByteString(user), in: room)?.event
            return try home.membership(user, roomID)?.eventID == event?.eventID
        }
    }

    private func command(_ number: UInt64, _ action: Command.Action) -> Command {
        Command(
            id: CommandID(high: 9, low: number),
            answerLifetime: Command.mintedLifetime,
            action: action
        )
    }

    private func create(
        _ number: UInt64 = 1,
        by creator: Member,
        in partition: PartitionID,
        on host: inout TestHost
    ) throws -> RoomID {
        let outcome = try host.perform(creation(number, by: creator), in: partition)
        guard case .answered(.room(let room), _) = outcome else { throw TestHost.Stuck() }
        return room
    }

    private func creation(_ number: UInt64 = 1, by creator: Member) -> Command {
        let events = [
            EventIntent(
                type: "m.room.create",
                stateKey: "",
                content: Array(#"{"room_version":"12"}"#.utf8)
            ),
            EventIntent(
                type: "m.room.member",
                stateKey: ByteString(creator.userID),
                content: Array(#"{"membership":"join"}"#.utf8),
                subject: creator
            ),
        ]
        let create = CreateRoom(
            creator: creator,
            version: .v12,
            roomID: nil,
            events: events,
            isPublic: false,
            alias: nil,
            isDirect: false
        )
        return command(number, .createRoom(create))
    }

    private func members(of roomID: RoomID, _ host: TestHost) throws -> Int {
        let reader = host.home(of: roomID)
        let room = try #require(try reader.room(roomID))
        var count = 0
        try reader.timeline(of: room, from: .zero, to: .end, reverse: false) {
            if $0.event.type == "m.room.member" { count += 1 }
            return true
        }
        return count
    }
}
