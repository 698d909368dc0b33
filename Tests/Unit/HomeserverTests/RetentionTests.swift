import Homeserver
import KeyValue
import MatrixModel
import Primitives
import Projections
import TestLiterals
import Testing

/// Tests of retention policies, the expiry of rows and the redaction of copies in invitations.
///
/// The clock of `Leader` advances by one second with each command.
@Suite("Retention")
struct RetentionTests {
    private static let room = RandomRoom.roomID
    private static let owner = RandomRoom.users[0]
    private static let short = RetentionPolicy(defaultLifetime: 1)

    private func leader() throws -> Leader {
        var leader = try Leader(seed: 3)
        #expect(try leader.run(.createRoom(RandomRoom.creation(.v11))).facts != nil)
        return leader
    }

    private func event(
        _ type: ByteString = "m.room.message",
        key: ByteString? = nil,
        _ content: String = "{}",
        relation: Relation? = nil,
        redacts: EventID? = nil
    ) -> Command.Action {
        .sendEvent(
            SendEvent(
                roomID: Self.room,
                sender: Self.owner,
                senderKeyID: RandomRoom.keyID(Self.owner),
                draft: EventIntent(
                    type: type,
                    stateKey: key,
                    content: Array(content.utf8),
                    relation: relation,
                    redacts: redacts
                )
            )
        )
    }

    private func eventID(_ decision: Decision) throws -> EventID {
        var found: EventID?
        if case .append(_, .event(let id)) = decision { found = id }
        return try #require(found, "\(decision)")
    }

    @discardableResult
    private func send(_ action: Command.Action, _ leader: inout Leader) throws -> EventID {
        try eventID(leader.run(action).decision)
    }

    private func stored(_ eventID: EventID, _ leader: Leader) throws -> StoredEvent? {
        let room = try #require(try leader.reader.room(Self.room))
        return try leader.reader.event(eventID, in: room)?.event
    }

    private func plan(
        _ policy: RetentionPolicy,
        at now: WallTime = .distantFuture,
        _ leader: Leader
    ) throws -> [ExpireEvents] {
        try ExpiryPlanner(policy: policy, now: now, delayMilliseconds: 0).commands(
            in: leader.reader
        )
    }

    private func rowCount(_ table: Table, _ leader: Leader) throws -> Int {
        let prefix = leader.reader.keys.key(table).bytes
        return try leader.store.rows(from: prefix, to: keyAfter(prefix: prefix), in: .state).count
    }

    @Test("A room's lifetime has no effect without bounds and is clamped to them")
    func lifetimes() {
        #expect(RetentionPolicy().lifetime(requested: 5) == nil)
        #expect(RetentionPolicy(defaultLifetime: 9).lifetime(requested: 5) == 9)
        let policy = RetentionPolicy(bounds: .init(min: 10, max: 20))
        #expect([nil, 0, 15, 99].map(policy.lifetime(requested:)) == [nil, 10, 15, 20])
    }

    @Test("A policy is shorter than another if any possible room loses messages earlier")
    func shortening() {
        let lifetimes: [UInt64?] = [nil, 10, 20, 30]
        var bounds: [RetentionPolicy.Bounds?] = [nil]
        for lower in [10, 20] as [UInt64] {
            for upper in [20, 30, nil] as [UInt64?] { bounds.append(.init(min: lower, max: upper)) }
        }
        let policies = lifetimes.flatMap { lifetime in
            bounds.map { RetentionPolicy(defaultLifetime: lifetime, bounds: $0) }
        }
        let requests: [UInt64?] = [nil, 0, 5, 10, 15, 20, 25, 30, 35]
        for old in policies {
            for new in policies {
                let isShorter = requests.contains { request in
                    let before: UInt64 = old.lifetime(requested: request) ?? .max
                    let after: UInt64 = new.lifetime(requested: request) ?? .max
                    return after < before
                }
                #expect(new.shortens(old) == isShorter, "\(old), \(new)")
            }
        }
    }

    @Test("A change of the policy is rejected if the policy has changed since it was read")
    func concurrentChange() throws {
        var leader = try Leader(seed: 1, of: .control)
        let change = SetRetentionPolicy(Self.short, replacing: RetentionPolicy())
        #expect(try leader.run(.setRetentionPolicy(change)).facts != nil)
        #expect(try leader.run(.setRetentionPolicy(change)).rejection != nil)
        #expect(try leader.reader.retentionPolicy() == Self.short)
    }

    private func backdated(_ action: Command.Action, to time: WallTime) -> Command.Action {
        guard case .sendEvent(let send) = action else { return action }
        return .sendBackdatedEvent(SendBackdatedEvent(send, at: time))
    }

    /// Expires the messages whose timestamps are before `cutoff`.
    private func expire(before cutoff: WallTime, _ leader: inout Leader) throws {
        while let command = try plan(Self.short, at: cutoff.adding(milliseconds: 1), leader).first {
            try #require(try leader.run(.expireEvents(command)).facts != nil)
        }
    }

    @Test("Each message expires by its own timestamp, among backdated and future events")
    func unorderedTimestamps() throws {
        var leader = try leader()
        var sent = [try send(event(), &leader)]
        leader.advanceClock(byMilliseconds: 1_000_000_000)
        sent.append(try send(event(), &leader))
        leader.setClockBack(byMilliseconds: 1_000_000_000)
        for number in 0..<UInt64(700) {
            let old = backdated(event(), to: WallTime(milliseconds: number * 37 % 700))
            let outcome = try leader.run(number % 20 == 0 ? event() : old)
            #expect(outcome.facts == outcome.factsFromRows)
            sent.append(try eventID(outcome.decision))
        }
        let events = try sent.compactMap { try stored($0, leader) }
        for cutoff in [50, 650, 1_700_000_300_000] as [WallTime] {
            // This message is older than those that have expired already.
            let late = try send(backdated(event(), to: 1), &leader)
            try expire(before: cutoff, &leader)
            let expected = events.filter { $0.originServerTimestamp >= cutoff }
            #expect(try (sent + [late]).compactMap { try stored($0, leader) } == expected)
        }
        leader.advanceClock(byMilliseconds: 2_000_000_000)
        try send(event(), &leader)
        try expire(before: .distantFuture, &leader)
        #expect(try rowCount(.eventByTimestamp, leader) + rowCount(.earlyExpiry, leader) == 0)
    }

    @Test("A message from a clock that was behind stays as long as the previous message")
    func clockBehind() throws {
        var leader = try leader()
        let previous = try send(event(), &leader)
        leader.setClockBack(byMilliseconds: 1_000_000_000)
        let message = try send(event(), &leader)
        leader.advanceClock(byMilliseconds: 1_000_000_000)
        try expire(before: try #require(try stored(previous, leader)).receivedAt, &leader)
        #expect(try stored(message, leader) != nil)
        try expire(before: .distantFuture, &leader)
        #expect(try stored(message, leader) == nil)
    }

    @Test(
        "In a quiet room, a message from behind the log expires by the log's time if that is plausible",
        arguments: [10, 40] as [UInt64]
    )
    func clockBehindLog(days: UInt64) throws {
        let day: UInt64 = 86_400_000
        var leader = try leader()
        leader.advanceClock(byMilliseconds: 30 * day)
        _ = try leader.run(.setLegalHold(SetLegalHold(roomID: Self.room, isHeld: false)))
        leader.setClockBack(byMilliseconds: days * day)
        let message = try send(event(), &leader)
        let sent = try #require(try stored(message, leader)).receivedAt
        func isDue(afterDays elapsed: UInt64) throws -> Bool {
            let now = sent.adding(milliseconds: elapsed * day)
            return try plan(RetentionPolicy(defaultLifetime: 2 * day), at: now, leader).contains {
                try ExpiryPlanner.measure($0, in: leader.reader).messages > 0
            }
        }
        // The clock was behind, and is corrected.
        #expect(try [days, days + 1, days + 3].map(isDue) == [false, false, true])
        // The clock is right, and the log is far ahead.
        #expect(try isDue(afterDays: 3))
    }

    @Test(
        "An expired thread root has no content, and goes with its last reply",
        arguments: [false, true]
    )
    func threadRoot(redactsReply: Bool) throws {
        var leader = try leader()
        let root = try send(event("m.room.message", #"{"body":"root"}"#), &leader)
        let reply = try send(event(relation: Relation(kind: "m.thread", eventID: root)), &leader)
        try expire(before: try #require(try stored(reply, leader)).receivedAt, &leader)
        #expect(try stored(root, leader)?.senderSealed == [])
        if redactsReply {
            try send(
                event("m.room.redaction", #"{"redacts":"\#(reply)"}"#, redacts: reply),
                &leader
            )
        } else {
            try expire(before: .distantFuture, &leader)
        }
        #expect(try leader.reader.location(of: root) == nil)
    }

    @Test("Expiry deletes old messages and keeps state events and newer messages")
    func expiry() throws {
        var leader = try leader()
        let old = try send(event(), &leader)
        let name = try send(event("m.room.name", key: "", #"{"name":"N"}"#), &leader)
        let new = try send(event(), &leader)
        let now = try #require(try stored(new, leader)).originServerTimestamp.adding(
            milliseconds: 1
        )
        #expect(try plan(RetentionPolicy(), leader).isEmpty)
        let command = try #require(try plan(Self.short, at: now, leader).first)
        #expect(try ExpiryPlanner.measure(command, in: leader.reader).messages == 1)
        #expect(try leader.run(.expireEvents(command)).facts != nil)
        #expect(try leader.reader.location(of: old) == nil)
        #expect(try stored(name, leader) != nil && stored(new, leader) != nil)
        #expect(try plan(Self.short, at: now, leader).isEmpty)
        #expect(try leader.run(.expireEvents(command)).facts == nil)
    }

    @Test("The leader's clock limits a command from a node whose clock is ahead")
    func plannerAhead() throws {
        var leader = try leader()
        try send(event(), &leader)
        let command = try #require(try plan(RetentionPolicy(defaultLifetime: 60_000), leader).first)
        #expect(try leader.run(.expireEvents(command)).facts == nil)
    }

    @Test("A longer lifetime that is still in flight stops a planned expiry")
    func lifetimeInFlight() throws {
        var leader = try leader()
        try send(event(), &leader)
        let policy = RetentionPolicy(defaultLifetime: 1, bounds: .init(min: 1, max: nil))
        let command = try #require(try plan(policy, leader).first)
        _ = try eventID(
            leader.decide(event("m.room.retention", key: "", #"{"max_lifetime":999999}"#))
        )
        guard case .repeated = try leader.decide(.expireEvents(command)) else {
            Issue.record("the messages expired under the previous lifetime")
            return
        }
    }

    @Test(
        "Repeated changes, backdating and redactions do not avoid the delay of a shorter lifetime",
        arguments: [false, true]
    )
    func delay(redacts: Bool) throws {
        var leader = try leader()
        let policy = RetentionPolicy(defaultLifetime: 1, bounds: .init(min: 1, max: nil))
        func set(_ lifetime: Int) -> Command.Action {
            event("m.room.retention", key: "", #"{"max_lifetime":\#(lifetime)}"#)
        }
        let long = try send(set(999_999), &leader)
        #expect(try leader.run(event("m.room.redaction", redacts: long)).rejection != nil)
        let first = try #require(try stored(send(set(2), &leader), leader)).originServerTimestamp
        if case .sendEvent(let second) = set(1) {
            try send(.sendBackdatedEvent(SendBackdatedEvent(second, at: .zero)), &leader)
        }
        if redacts { try send(event("m.room.redaction", redacts: long), &leader) }
        for elapsed in [59_999, 60_000] as [UInt64] {
            let now = first.adding(milliseconds: elapsed)
            let planner = ExpiryPlanner(policy: policy, now: now, delayMilliseconds: 60_000)
            #expect(try planner.commands(in: leader.reader).isEmpty == (elapsed < 60_000))
        }
    }

    @Test("The completion of a room upgrade sets no lifetime")
    func upgrade() throws {
        var leader = try leader()
        let types: [ByteString] = ["m.room.retention", "m.room.topic"]
        let events = types.map { EventIntent(type: $0, stateKey: "", content: Array("{}".utf8)) }
        let step = UpgradeRoom.Step.complete(by: RandomRoom.member(Self.owner), events: events)
        _ = try leader.run(.upgradeRoom(UpgradeRoom(roomID: Self.room, step: step)))
        let room = try #require(try leader.reader.room(Self.room))
        #expect(try leader.reader.state("m.room.topic", in: room) != nil)
        #expect(try leader.reader.state("m.room.retention", in: room) == nil)
    }

    @Test("A legal hold stops a planned expiry")
    func hold() throws {
        var leader = try leader()
        try send(event(), &leader)
        let command = try #require(try plan(Self.short, leader).first)
        _ = try leader.run(.setLegalHold(SetLegalHold(roomID: Self.room, isHeld: true)))
        #expect(try leader.run(.expireEvents(command)).facts == nil)
        #expect(try plan(Self.short, leader).isEmpty)
    }

    @Test("Originals outlast the grace period only under a new hold", arguments: [true, false])
    func gracePeriod(isHeldAgain: Bool) throws {
        var leader = try leader()
        let place = Command.Action.setLegalHold(SetLegalHold(roomID: Self.room, isHeld: true))
        _ = try leader.run(place)
        let message = try send(event(), &leader)
        let content = #"{"redacts":"\#(message.raw)"}"#
        try send(event("m.room.redaction", content, redacts: message), &leader)
        _ = try leader.run(.setHoldGrace(SetHoldGrace(roomID: Self.room, starts: true)))
        #expect(try leader.reader.legalHold(on: Self.room) == nil)
        let end = try #require(try leader.reader.holdGraceCommands(at: .distantFuture).first)
        _ = try leader.run(.setHoldGrace(end))
        #expect(try rowCount(.heldOriginal, leader) == 1)
        if isHeldAgain { _ = try leader.run(place) }
        leader.advanceClock(byMilliseconds: SetHoldGrace.periodMilliseconds)
        _ = try leader.run(.setHoldGrace(end))
        #expect(try rowCount(.heldOriginal, leader) == (isHeldAgain ? 1 : 0))
        #expect(try rowCount(.holdGrace, leader) == 0)
    }

    @Test("No relation rows remain after a thread has expired one event at a time")
    func relations() throws {
        var leader = try leader()
        var events = [try send(event(), &leader)]
        let kinds: [(ByteString, Int)] = [
            ("m.thread", 0), ("m.thread", 0), ("m.replace", 1), ("m.reference", 3), ("m.thread", 0),
        ]
        for (kind, target) in kinds {
            let relation = Relation(kind: kind, eventID: events[target])
            events.append(try send(event(relation: relation), &leader))
        }
        events.append(try send(event("m.room.redaction", redacts: events[3]), &leader))
        for eventID in events {
            let time = try #require(try stored(eventID, leader)).originServerTimestamp
            for command in try plan(Self.short, at: time.adding(milliseconds: 2), leader) {
                _ = try leader.run(.expireEvents(command))
            }
            // The root of a thread stays as a redacted event until its last reply expires.
            #expect(
                try stored(eventID, leader)?.redactedBy == (eventID == events[0] ? eventID : nil)
            )
            #expect(try eventID == events[0] || stored(eventID, leader) == nil)
        }
        #expect(try stored(events[0], leader) == nil)
        for table in [
            Table.relation, .relationBy, .relationSummary, .threadOrder, .relationTargets,
        ] {
            #expect(try rowCount(table, leader) == 0, "\(table)")
        }
        try send(event(), &leader)
    }

    @Test("A sweep deletes only expired login tokens and command results")
    func sweep() throws {
        var leader = try Leader(withAccount: Self.owner)
        leader.limits.resultMilliseconds = 1
        for (mac, end) in [(1, WallTime.zero), (2, .distantFuture)] as [(UInt8, WallTime)] {
            let token = IssueLoginToken(userID: Self.owner, tokenMAC: [mac], expiresAt: end)
            _ = try leader.run(.issueLoginToken(token))
        }
        #expect(try rowCount(.commandResult, leader) == 3)
        for var command in try leader.reader.sweepCommands(
            at: .distantFuture,
            includingResults: true
        ) {
            command.loginTokenMACs.append([2])
            _ = try leader.run(.sweepRows(command))
        }
        #expect(try rowCount(.commandResult, leader) == 1)
        #expect(try leader.reader.loginToken([1]) == nil && leader.reader.loginToken([2]) != nil)
    }

    @Test("The expiry clock follows a jump of the wall clock only after an hour")
    func clockJump() {
        var clock = ExpiryClock()
        func time(_ wall: UInt64, _ minutes: UInt64) -> UInt64 {
            clock.time(
                wall: WallTime(milliseconds: wall * 60_000),
                monotonic: MonotonicTime(milliseconds: minutes * 60_000)
            ).milliseconds / 60_000
        }
        let times = [time(100, 0), time(9_001, 1), time(102, 2), time(9_060, 60), time(9_120, 120)]
        #expect(times == [100, 101, 102, 160, 9_120])
    }

    @Test("A clock that is ahead at startup expires nothing that the uptime does not confirm")
    func uptime() throws {
        var leader = try leader()
        let sent = try #require(try stored(send(event(), &leader), leader)).originServerTimestamp
        var audit = try Leader(seed: 1, of: .audit)
        let policy = RetentionPolicy(defaultLifetime: 100 * 3_600_000)
        for (hours, isDue) in [(0, false), (50, false), (95, true)] as [(UInt64, Bool)] {
            let sample = UptimeSample(hours: hours, time: hours == 0 ? sent : .distantFuture)
            _ = try audit.run(sample.command)
            let planner = ExpiryPlanner(
                policy: policy,
                now: .distantFuture,
                delayMilliseconds: 0,
                audit: audit.reader
            )
            #expect(try planner.commands(in: leader.reader).isEmpty != isDue)
        }
    }

    /// Returns the messages that a decision sends to other partitions.
    private func messages(_ decision: Decision) throws -> [Fact] {
        guard case .append(let facts, _) = decision else { return [] }
        return try facts.compactMap { fact in
            guard case .outboxQueued(let queued) = fact else { return nil }
            var reader = ByteReader(queued.message)
            return try Fact(from: &reader)
        }
    }

    @Test("A redaction covers stored and in-flight edits, and prevents further edits")
    func redactedEdits() throws {
        var leader = try leader()
        func edit(_ target: EventID) -> Command.Action {
            event(relation: Relation(kind: Relation.replacement, eventID: target))
        }
        let original = try send(event(), &leader)
        var edits = [try send(edit(original), &leader)]
        edits.append(try send(edit(edits[0]), &leader))
        edits.append(try eventID(leader.decide(edit(original))))
        var targets: [EventID] = []
        if case .append(let facts, _) = try leader.decide(
            event("m.room.redaction", redacts: original)
        ) {
            for case .eventAppended(let fact) in facts {
                targets.append(try #require(fact.event.redacts))
            }
        }
        #expect(targets.sorted() == ([original] + edits).sorted())
        #expect(try leader.run(edit(original)).rejection?.status == 400)
    }

    @Test("A redaction removes the copy in an invitation", arguments: [false, true])
    func invitation(isInFlight: Bool) throws {
        var leader = try leader()
        let guest = RandomRoom.users[1]
        let name = try send(event("m.room.name", key: "", #"{"name":"secret"}"#), &leader)
        let invite = event("m.room.member", key: ByteString(guest), #"{"membership":"invite"}"#)
        let invited = isInFlight ? try leader.decide(invite) : try leader.run(invite).decision
        var account = try Leader(seed: 1)
        try account.record(messages(invited))
        for target in [name, try eventID(invited)] {
            try account.record(messages(leader.decide(event("m.room.redaction", redacts: target))))
            let copies = try #require(try account.reader.membership(guest, Self.room)).strippedState
            let copy = try #require(copies.first { $0.eventID == target })
            #expect(copy.redactedBy != nil && copy.senderSealed.isEmpty)
        }
    }

    @Test("The redaction of a state event that no invitation contains sends no message")
    func noCopies() throws {
        var leader = try leader()
        let guest = ByteString(RandomRoom.users[1])
        let before = try send(event("m.room.name", key: "", #"{"name":"1"}"#), &leader)
        try send(event("m.room.name", key: "", #"{"name":"2"}"#), &leader)
        try send(event("m.room.member", key: guest, #"{"membership":"invite"}"#), &leader)
        let after = try send(event("m.room.name", key: "", #"{"name":"3"}"#), &leader)
        for target in [before, after] {
            let outcome = try leader.run(event("m.room.redaction", redacts: target))
            #expect(try outcome.facts != nil && messages(outcome.decision).isEmpty)
        }
        try send(event("m.room.member", key: guest, #"{"membership":"leave"}"#), &leader)
        #expect(try rowCount(.pendingMember, leader) == 0)
    }
}
