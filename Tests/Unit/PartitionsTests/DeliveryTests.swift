import Homeserver
import MatrixModel
import Partitions
import Primitives
import Projections
import Raft
import TestLiterals
import Testing

/// Tests that messages between partitions take effect even when leaders change.
@Suite("Outbox delivery between partitions during leader changes")
struct DeliveryTests {
    /// An account's partition sends a new display name to a room's partition. While the message is
    /// uncommitted in the room leader's log, the account's leader changes and resends it. The
    /// room's leader is then replaced and the entry is lost.
    @Test("An outbox message is acknowledged when its effect is committed, not when it is received")
    func knownIsNotRecorded() throws {
        let map = PartitionMap(count: 3)
        let source = map.partition(of: RoomCreation.alice)
        let target = try #require(map.all.first { $0 != source })
        var host = try TestScheduler(Disks(), seed: 1, shared: target)
        try RoomCreation.account(RoomCreation.alice, on: &host)
        try host.settle()
        let alice = try RoomCreation.member(RoomCreation.alice, host)
        let room = try create(by: alice, in: target, on: &host)
        try host.settle()

        // The room's partition can append but cannot commit.
        host.peers = { $0.kind == .append ? nil : TestScheduler.agree($0) }
        let committed = host.inspect(target) { $0.raft.commitIndex }
        let profile = SetProfile(userID: alice.userID, displayName: "Alice", avatarURL: nil)
        _ = host.submit(command(2, .setProfile(profile)), to: source)
        try host.run { $0.inspect(target) { $0.raft.last.index } > committed }

        // The account's leader changes, and the new leader knows only what its state store
        // contains.
        let end = host.inspect(source) { $0.raft.last.index }
        try host.follow(source, behind: end)
        host.campaign(source)
        try host.run { $0.inspect(source) { $0.isReady } }
        for _ in 0..<5 { try host.pass() }

        // The room's leader changes, and the uncommitted entry is lost.
        try host.follow(target, behind: committed)
        host.peers = TestScheduler.agree
        host.campaign(target)
        try host.run { $0.inspect(target) { $0.isReady } }

        try host.settle()
        #expect(try members(of: room, host) == 2, "the join, and the new name")
    }

    /// The room's partition has committed the room's creation, but the creator's partition cannot
    /// commit the resulting message yet.
    @Test(
        "A repeated command also waits until its effects have reached other partitions"
    )
    func repeatedCommand() throws {
        let map = PartitionMap(count: 3)
        let home = map.partition(of: RoomCreation.alice)
        let target = try #require(map.all.first { $0 != home })
        var host = try TestScheduler(Disks(), seed: 1, shared: home)
        try RoomCreation.account(RoomCreation.alice, on: &host)
        try host.settle()
        let alice = try RoomCreation.member(RoomCreation.alice, host)

        host.peers = { $0.kind == .append ? nil : TestScheduler.agree($0) }
        let before = host.inspect(target) { $0.raft.commitIndex }
        let first = host.submit(creation(by: alice), to: target)
        try host.run { $0.inspect(target) { $0.raft.commitIndex } > before }
        let again = host.submit(creation(by: alice), to: target)
        for _ in 0..<5 { try host.pass() }
        #expect(!host.hasOutcome(first) && !host.hasOutcome(again))

        host.peers = TestScheduler.agree
        let outcome = try host.outcome(of: again)
        #expect(try host.home(of: alice.userID).memberships(alice.userID).count == 1)
        guard case .completed(let result, _) = outcome,
            case .completed(result, _) = try host.outcome(of: first)
        else {
            Issue.record("\(outcome)")
            return
        }
    }

    @Test(
        "A full queue for an unavailable partition rejects only the commands that would add to it"
    )
    func fullQueue() throws {
        let map = PartitionMap(count: 3)
        let home = map.partition(of: RoomCreation.alice)
        let others = map.all.filter { $0 != home }
        var settings = SchedulerSettings()
        (settings.outboxMessagesMax, settings.outboxStalledTicks) = (2, 5)
        var host = try TestScheduler(Disks(), seed: 1, shared: others[0], settings: settings)
        try RoomCreation.account(RoomCreation.alice, on: &host)
        try host.settle()
        let alice = try RoomCreation.member(RoomCreation.alice, host)
        let remote = try create(1, by: alice, in: others[0], on: &host)
        let local = try create(2, by: alice, in: others[1], on: &host)
        try host.settle()
        func rename(_ number: UInt64) throws -> CommandOutcome {
            let profile = SetProfile(userID: alice.userID, displayName: "\(number)", avatarURL: nil)
            return try host.perform(command(number, .setProfile(profile)), in: home)
        }

        host.peers = { $0.kind == .append ? nil : TestScheduler.agree($0) }
        _ = try rename(3)
        _ = try rename(4)
        #expect(try members(of: local, host) == 3, "other targets are not delayed")
        guard case .rejected(let error) = try rename(5) else { throw TestScheduler.Stuck() }
        #expect(error.status == 503)
        let added = try create(6, by: alice, in: home, on: &host)

        host.peers = TestScheduler.agree
        try host.settle()
        #expect(try members(of: remote, host) == 3, "both acknowledged names arrive")
        #expect(try members(of: added, host) == 1, "the rejected name has no effect")
        _ = try rename(5)
        try host.settle()
        #expect(try members(of: remote, host) == 4, "the rejected command can be repeated")
    }

    @Test("An account that has used up its share of a queue does not close the queue to others")
    func share() throws {
        let map = PartitionMap(count: 3)
        let home = map.partition(of: RoomCreation.alice)
        let target = try #require(map.all.first { $0 != home })
        let neighbours = (0..<100).map {
            UserID(trusted: "@member\($0):\(RoomCreation.alice.server)")
        }
        let bobID = try #require(neighbours.first { map.partition(of: $0) == home })
        var settings = SchedulerSettings()
        (settings.outboxMessagesMax, settings.outboxStalledTicks) = (3, 5)
        settings.outboxMessagesPerAccountMax = 2
        var host = try TestScheduler(Disks(), seed: 1, shared: target, settings: settings)
        for user in [RoomCreation.alice, bobID] { try RoomCreation.account(user, on: &host) }
        try host.settle()
        let alice = try RoomCreation.member(RoomCreation.alice, host)
        for number: UInt64 in 1...4 { _ = try create(number, by: alice, in: target, on: &host) }
        let room = try create(5, by: try RoomCreation.member(bobID, host), in: target, on: &host)
        try host.settle()
        func rename(_ user: UserID, _ number: UInt64) throws -> CommandOutcome {
            let profile = SetProfile(userID: user, displayName: "\(number)", avatarURL: nil)
            return try host.perform(command(number, .setProfile(profile)), in: home)
        }

        host.peers = { $0.kind == .append ? nil : TestScheduler.agree($0) }
        // This command alone queues more messages than the limit of the queue.
        _ = try rename(alice.userID, 6)
        guard case .rejected = try rename(alice.userID, 7), case .completed = try rename(bobID, 8)
        else { throw TestScheduler.Stuck() }

        host.peers = TestScheduler.agree
        try host.settle()
        #expect(try members(of: room, host) == 2, "the other account's name arrives")
        guard case .completed = try rename(alice.userID, 7) else { throw TestScheduler.Stuck() }
    }

    @Test("Key changes neither fill a queue between regions nor are rejected by a full one")
    func distantKeyChanges() throws {
        let (user, target) = (RoomCreation.alice, PartitionID(3))
        var settings = SchedulerSettings()
        (settings.outboxMessagesMax, settings.outboxStalledTicks) = (2, 5)
        var host = try TestScheduler(Disks(), seed: 1, shared: target, settings: settings)
        try RoomCreation.account(user, on: &host)
        try host.settle()
        _ = try create(by: try RoomCreation.member(user, host), in: target, on: &host)
        try host.settle()
        let login = AddDevice(userID: user, deviceID: "D", tokenMAC: [1], displayName: nil)
        let rename = Command.Action.setProfile(
            SetProfile(userID: user, displayName: "A", avatarURL: nil)
        )
        func upload(_ number: Int) -> Command.Action {
            let keys = Array(#"{"keys":{},"signatures":\#(number)}"#.utf8)
            return .uploadKeys(
                UploadKeys(userID: user, deviceID: "D", published: keys, oneTime: [])
            )
        }

        host.peers = { $0.kind == .append ? nil : TestScheduler.agree($0) }
        let actions = [.addDevice(login), upload(1), upload(2), rename, rename, rename, upload(3)]
        let home = host.map.hashPartition(of: user)
        for (number, action) in actions.enumerated() {
            let outcome = try host.perform(command(UInt64(10 + number), action), in: home)
            let isAccepted = if case .completed = outcome { true } else { false }
            #expect(isAccepted == (number != 5), "command \(number)")
        }
    }

    @Test("A new display name reaches many rooms a few at a time, and their updates are batched")
    func manyRooms() throws {
        var settings = SchedulerSettings()
        settings.messagesInFlightTotal = 6
        var host = try TestScheduler(Disks(), seed: 1, settings: settings)
        try RoomCreation.account(RoomCreation.alice, on: &host)
        try host.settle()
        let alice = try RoomCreation.member(RoomCreation.alice, host)
        let rooms = try (0..<30).map { number in
            let target = host.map.all[number % host.map.all.count]
            return try create(UInt64(10 + number), by: alice, in: target, on: &host)
        }
        try host.settle()

        /// Returns the number of entries ever proposed in the data partitions.
        func proposed() -> UInt64 {
            host.map.all.reduce(0) { sum, each in
                sum + host.inspect(each) { $0.raft.last.index.raw }
            }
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
        // The limit is two messages per partition, plus the rooms' resulting updates.
        #expect(most <= 12, "others' commands have to wait for more than a few")
        passes = 0
        while try !isUpToDate(rooms, of: alice.userID, host) {
            try host.pass()
            passes += 1
            try #require(passes < 20, "the rooms are delivered one at a time")
        }
    }

    /// Returns whether the account's partition has the latest member event of every room.
    private func isUpToDate(
        _ rooms: [RoomID],
        of user: UserID,
        _ host: TestScheduler
    ) throws -> Bool {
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
            resultLifetime: Command.generatedIDLifetime,
            action: action
        )
    }

    private func create(
        _ number: UInt64 = 1,
        by creator: Member,
        in partition: PartitionID,
        on host: inout TestScheduler
    ) throws -> RoomID {
        let outcome = try host.perform(creation(number, by: creator), in: partition)
        guard case .completed(.room(let room), _) = outcome else { throw TestScheduler.Stuck() }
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

    private func members(of roomID: RoomID, _ host: TestScheduler) throws -> Int {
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
