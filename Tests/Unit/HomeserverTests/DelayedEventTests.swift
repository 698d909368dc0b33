import Encryption
import Homeserver
import MatrixModel
import Primitives
import Projections
import TestLiterals
import Testing

/// Tests the decisions about delayed events in the account's partition and in the room.
@Suite("Delayed events")
struct DelayedEventTests {
    private static let alice = RandomRoom.users[0]
    private static let bob = RandomRoom.users[1]
    private static let room = RandomRoom.roomID

    /// A leader with Alice's account and a public room in which every member may send state.
    private struct World {
        var leader: Leader
        /// The device that sends the events.
        var device: DeviceID?
        private var sequence: UInt64 = 0

        init() throws {
            leader = try Leader(withAccount: alice)
            _ = try leader.run(.createRoom(RandomRoom.creation(.v11)))
            try set("m.room.join_rules", #"{"join_rule":"public"}"#, by: alice)
            let levels = #"{"state_default":0,"users":{"\#(alice)":100}}"#
            try set("m.room.power_levels", levels, by: alice)
            try set("m.room.member", #"{"membership":"join"}"#, by: bob, key: ByteString(bob))
        }

        private func send(
            _ type: ByteString,
            _ key: ByteString?,
            _ content: String,
            by user: UserID
        ) -> SendEvent {
            SendEvent(
                roomID: room,
                sender: user,
                senderKeyID: RandomRoom.keyID(user),
                deviceID: device,
                draft: EventIntent(type: type, stateKey: key, content: Array(content.utf8))
            )
        }

        mutating func set(
            _ type: ByteString,
            _ content: String,
            by user: UserID,
            key: ByteString = ""
        ) throws {
            let outcome = try leader.run(.sendEvent(send(type, key, content, by: user)))
            try #require(outcome.facts != nil)
        }

        /// Returns a command that schedules a state event of the type `call` for Alice.
        func command(_ delay: UInt64, text: String = "planted") throws -> Command.Action {
            let row = try #require(try leader.reader.room(room))
            let event = DelayedEvent(
                send("call", "", #"{"text":"\#(text)"}"#, by: alice),
                replaces: try leader.reader.state("call", in: row)?.event.eventID
            )
            return .scheduleDelayedEvent(
                ScheduleDelayedEvent(event, roomKeyID: row.keyID, delayMilliseconds: delay)
            )
        }

        mutating func schedule(_ delay: UInt64 = 8_000) throws -> DelayedEventID {
            let outcome = try leader.run(command(delay))
            guard case .delayedEventScheduled(let fact) = outcome.facts?.first else {
                throw try #require(outcome.rejection)
            }
            return fact.id
        }

        /// Runs a command, delivers its outbox messages and returns the events that the room adds.
        mutating func events(after action: Command.Action) throws -> [StoredEvent] {
            var events: [StoredEvent] = []
            for case .outboxQueued(let queued) in try leader.run(action).facts ?? [] {
                var reader = ByteReader(queued.message)
                sequence += 1
                let delivery = DeliverMessage(
                    source: Leader.partition,
                    sequence: sequence,
                    after: nil,
                    message: try Fact(from: &reader)
                )
                let outcome = try leader.run(.deliverMessage(delivery))
                for case .eventAppended(let fact) in try #require(outcome.facts) {
                    events.append(fact.event)
                }
            }
            return events
        }

        mutating func fire(_ id: DelayedEventID) throws -> [StoredEvent] {
            try events(after: .fireDelayedEvent(FireDelayedEvent(id)))
        }

        func pending() throws -> [DelayedEventRow] {
            try leader.reader.delayedEvents(of: alice).map(\.row)
        }
    }

    @Test("The row and the plaintext match their golden bytes")
    func golden() throws {
        #expect(hexadecimal(GoldenDelayedEvents.row.encoded) == "01" + GoldenDelayedEvents.rowHex)
        let plaintext = GoldenDelayedEvents.event.plaintext
        #expect(hexadecimal(plaintext) == "01" + GoldenDelayedEvents.eventHex)
        var stamped = GoldenDelayedEvents.event
        stamped.scheduledAt = WallTime(milliseconds: 300)
        #expect(hexadecimal(stamped.plaintext) == "02" + GoldenDelayedEvents.eventHex + "ac02")
        #expect(try DelayedEvent(plaintext: stamped.plaintext) == stamped)
    }

    @Test("A delayed event is encrypted with the room key and the user key")
    func encryption() throws {
        var world = try World()
        _ = try world.schedule()
        let row = try #require(try world.pending().first)
        let header = try SealedHeader(of: row.ciphertext[...])
        #expect(try header.roomKey.raw == world.leader.reader.room(Self.room)?.keyID)
        #expect(header.userKey.raw == RandomRoom.keyID(Self.alice))
        #expect(!hexadecimal(row.encoded).contains(hexadecimal(Array("planted".utf8))))
    }

    @Test("An event that has fired cannot be fired, sent or restarted again")
    func once() throws {
        var world = try World()
        let id = try world.schedule()
        let types = try world.fire(id).map(\.type)
        #expect(types == ["call"])
        for action: Command.Action in [
            .fireDelayedEvent(FireDelayedEvent(id)), .restartDelayedEvent(RestartDelayedEvent(id)),
            .finishDelayedEvent(FinishDelayedEvent(id, sends: true)),
        ] {
            let outcome = try world.leader.run(action)
            #expect(outcome.rejection == .delayedEventNotFound)
        }
    }

    @Test("A restart waits while the firing of its event is in flight")
    func restartDuringFiring() throws {
        var world = try World()
        let id = try world.schedule()
        _ = try world.leader.decide(.fireDelayedEvent(FireDelayedEvent(id)))
        let decision = try world.leader.decide(.restartDelayedEvent(RestartDelayedEvent(id)))
        guard case .wait = decision else {
            Issue.record("the restart was decided: \(decision)")
            return
        }
    }

    @Test("Sending passes an event to its room, and cancelling does not", arguments: [true, false])
    func finish(sends: Bool) throws {
        var world = try World()
        let finish = FinishDelayedEvent(try world.schedule(), sends: sends)
        let events = try world.events(after: .finishDelayedEvent(finish))
        #expect(events.count == (sends ? 1 : 0))
        #expect(try world.pending().isEmpty)
    }

    @Test("Only restarts of delays above 60 s are recorded", arguments: [60_000, 60_001])
    func restart(delay: UInt64) throws {
        var world = try World()
        let id = try world.schedule(delay)
        let before = try world.pending()
        let outcome = try world.leader.run(.restartDelayedEvent(RestartDelayedEvent(id)))
        let isLong = delay > 60_000
        #expect(id.recordsRestarts == isLong)
        #expect(outcome.repeated == (isLong ? nil : .done))
        #expect(try (world.pending()[0].timing.end > before[0].timing.end) == isLong)
    }

    @Test("Restarts end 7 days after scheduling", arguments: [8_000, 3_600_000])
    func restartLimit(delay: UInt64) throws {
        var world = try World()
        let restart = Command.Action.restartDelayedEvent(
            RestartDelayedEvent(try world.schedule(delay))
        )
        var statuses: [Int?] = []
        for _ in 0..<2 {
            world.leader.advanceClock(byMilliseconds: DelayedEvent.restartMillisecondsMax * 2 / 3)
            statuses.append(try world.leader.run(restart).rejection?.status)
        }
        #expect(statuses == [nil, 404])
    }

    @Test("An event whose device has disappeared, as in a restore, is not sent")
    func orphan() throws {
        var world = try World()
        world.device = "GONE"
        let events = try world.fire(world.schedule())
        #expect(events.isEmpty)
        #expect(try world.pending().isEmpty)
    }

    @Test("An event that cannot be decrypted is removed when it is due")
    func corrupt() throws {
        var world = try World()
        let id = try world.schedule()
        var row = try #require(try world.pending().first)
        row.ciphertext[SealedHeader.count] ^= 1
        try world.leader.record([.delayedEventScheduled(DelayedEventScheduled(id, row))])
        let events = try world.fire(id)
        #expect(events.isEmpty)
        #expect(try world.pending().isEmpty)
    }

    @Test("The delay, the number of events and their total size are limited")
    func limits() throws {
        var world = try World()
        let tooLong = try world.leader.run(world.command(DelayedEvent.delayMillisecondsMax + 1))
        #expect(tooLong.rejection?.fields.first?.value == "M_MAX_DELAY_EXCEEDED")
        for _ in 0..<DelayedEvent.perUserMax {
            _ = try world.schedule(DelayedEvent.delayMillisecondsMax)
        }
        let tooMany = try world.leader.run(world.command(1))
        #expect(tooMany.rejection?.code == .limitExceeded)

        world = try World()
        let large = try world.command(1, text: String(repeating: "x", count: 60_000))
        for _ in 0..<5 { _ = try world.leader.run(large) }
        #expect(try world.pending().count == 4)
    }

    @Test(
        "A locked or suspended account cannot schedule or send, and loses events that fire",
        arguments: [AccountLocks.byAdministrator, .suspension]
    )
    func restricted(reason: AccountLocks) throws {
        var world = try World()
        let id = try world.schedule()
        _ = try world.leader.run(
            .lockAccount(LockAccount(userID: Self.alice, for: reason, isLocked: true))
        )
        for action in [
            try world.command(1), .finishDelayedEvent(FinishDelayedEvent(id, sends: true)),
        ] {
            let outcome = try world.leader.run(action)
            #expect(outcome.rejection?.status == 403)
        }
        let events = try world.fire(id)
        #expect(events.isEmpty)
        #expect(try world.pending().isEmpty)
    }

    @Test("Deactivation deletes the account's delayed events")
    func deactivation() throws {
        var world = try World()
        _ = try world.schedule()
        _ = try world.leader.run(
            .deactivateAccount(DeactivateAccount(userID: Self.alice, erase: false))
        )
        #expect(try world.pending().isEmpty)
    }

    @Test("The room rejects the event of a user who has left since scheduling it")
    func authorization() throws {
        var world = try World()
        let id = try world.schedule()
        let own = ByteString(Self.alice)
        try world.set("m.room.member", #"{"membership":"leave"}"#, by: Self.alice, key: own)
        let events = try world.fire(id)
        #expect(events.isEmpty)
        let rows = world.leader.reader
        #expect(try rows[rows.keys.commandResult(id.refusalID)] != nil)
    }

    @Test("Only state that another user sets after scheduling cancels a delayed state event")
    func superseded() throws {
        var world = try World()
        try world.set("call", #"{"n":1}"#, by: Self.bob)
        let afterEarlierState = try world.fire(world.schedule())
        #expect(afterEarlierState.count == 1)

        var id = try world.schedule()
        try world.set("call", #"{"n":2}"#, by: Self.alice)
        let afterOwnState = try world.fire(id)
        #expect(afterOwnState.count == 1)

        id = try world.schedule()
        try world.set("call", #"{"n":3}"#, by: Self.bob)
        let afterOtherState = try world.fire(id)
        #expect(afterOtherState.isEmpty)
    }
}
