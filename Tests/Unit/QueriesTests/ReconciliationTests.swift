import AuditLog
import Encryption
import Homeserver
import MatrixModel
import MultiRaft
import Primitives
import Projections
import Queries
import Synchronization
import TestLiterals
import Testing

private let alice: UserID = "@alice:t"
private let bob: UserID = "@bob:t"
private let lostPosition = StreamPosition(LogIndex(900), 0)

private struct WorldKeys: KeyReader {
    let world: SyncWorld
    func key(_ id: UInt64) -> KeyLookup { world.key(id) }
    var generationRows: [ServerKeyGenerationRow] { [] }
    func nextKeyID() throws -> UInt64 { 1 }
    var signer: SigningKey? { SigningKey(version: "1", seed: [UInt8](repeating: 3, count: 32)) }
    var wrapper: WrapKey? { nil }
    func unwrap(_ wrapped: [UInt8]) -> SecretKey? { nil }
}

/// Tests the plan and its repairs. Bob's account and the room are in different partitions.
@Suite("Reconciliation after the recovery of a region")
struct ReconciliationTests {
    private let world = SyncWorld()
    private let device: Requester
    private let room: RoomID
    private var home: StateReader { world.makeView().home(of: bob) }
    private var rows: StateReader { world.makeView().home(of: room) }
    private var now: WallTime { world.clock.withLock { $0 } }

    init() {
        device = world.user(bob)
        room = (0...).lazy.map { RoomID(trusted: "!r\($0):t") }.first { [map = world.map] in
            !map.isShared(map.partition(of: $0))
        }!
        world.room(room, by: alice)
        world.member(room, alice, "join")
    }

    private func decider(_ partition: PartitionID) -> Decider {
        Decider(
            partition: partition,
            map: world.map,
            server: ServerName(trusted: "t"),
            rows: world.makeView().reader(partition),
            keys: WorldKeys(world: world),
            random: RandomStream(seed: [UInt8](repeating: 1, count: 32))
        )
    }

    /// Commits a command, unless its partition is closed to it.
    private func run(_ action: Command.Action, in partition: PartitionID) throws {
        var decider = decider(partition)
        guard try !decider.isClosed(to: action) else { return }
        let last = try decider.rows.applied?.index ?? .zero
        let context = DecisionContext(now: now, logTime: now, nextIndex: last.next, visible: last)
        switch try action.payload.decide(in: &decider, context) {
        case .append(let facts, _): world.apply(facts, in: partition)
        case .repeated: break
        case let other: Issue.record("\(action) ended with \(other)")
        }
    }

    private func deliverMessages() throws {
        for source in world.map.all {
            var queued: [(PartitionID, UInt64, [UInt8])] = []
            try world.makeView().reader(source).outbox {
                queued.append(($0, $1, $2))
                return true
            }
            for (target, sequence, bytes) in queued {
                var reader = ByteReader(bytes)
                let fact = try Fact(from: &reader)
                let one = DeliverMessage(
                    source: source,
                    sequence: sequence,
                    after: nil,
                    message: fact
                )
                try run(.deliverMessage(one), in: target)
            }
        }
    }

    private func plan() throws -> [ReconciliationPlan.Step] {
        try world.service.reconciliationStages(of: 1).joined().filter {
            if case .reconcile = $0.action { true } else { false }
        }
    }

    /// Restarts a partition and reconciles it. The first plan is abandoned before any `finish`, and
    /// its commands arrive once more at the end.
    private func recover(_ partition: StateReader) throws {
        world.restart(partition.partition, recovery: 1)
        let first = try plan().filter { $0.action != .reconcile(Reconcile(recovery: 1, .finish)) }
        for step in first { try run(step.action, in: step.partition) }
        for _ in 0..<2 {
            for step in try plan() { try run(step.action, in: step.partition) }
            try deliverMessages()
        }
        #expect(try plan().isEmpty)
        let lengths = world.log.mapValues(\.count)
        for step in first { try run(step.action, in: step.partition) }
        #expect(world.log.mapValues(\.count) == lengths)
    }

    private func lostChange(_ membership: String, in id: RoomID) -> MembershipChanged {
        MembershipChanged(
            userID: bob,
            roomID: id,
            membership: membership,
            eventID: "$lost",
            sender: alice,
            roomPartition: rows.partition.raw,
            position: lostPosition.raw,
            strippedState: [],
            isDirect: false
        )
    }

    private func recordLost(_ membership: String, in id: RoomID) {
        world.apply([.membershipChanged(lostChange(membership, in: id))], in: home.partition)
    }

    private func expectAgreement(on membership: String) throws {
        let stored = try #require(try rows.room(room))
        let state = try #require(try rows.state("m.room.member", ByteString(bob), in: stored))
        let own = try #require(try home.membership(bob, room))
        #expect(membershipValue(state.event) == membership && own.membership == membership)
        #expect(own.eventID == state.event.eventID && own.position == state.position)
    }

    /// Adds an audit entry whose action no partition has.
    private func audit(_ action: String, of subject: String, after: String? = nil) {
        guard case .found(let key) = world.key(2) else { return }
        let part = SealedPart.sealing(
            [AuditDetail("subject", subject)],
            as: .subject,
            month: (2, key),
            user: nil,
            generation: nil,
            salt: [UInt8](repeating: 1, count: SealedPart.saltCount)
        )
        let entry = AuditEntry(
            time: now.adding(milliseconds: 1),
            action: action,
            outcome: "succeeded",
            details: after.map { [AuditDetail("after", $0)] } ?? [],
            sealed: [part]
        )
        world.apply([.auditEntryAdded(AuditEntryAdded(entry))], in: .audit)
    }

    @Test(
        "If the room has lost a member event, a leave or ban wins, and otherwise the room",
        arguments: [
            ("join", "leave", "leave"), ("join", "ban", "ban"), ("join", "join", "join"),
            ("join", "invite", "leave"), ("invite", "join", "invite"), ("leave", "join", "leave"),
            ("ban", "leave", "ban"), ("ban", "join", "ban"), ("", "join", "leave"),
            ("", "ban", "ban"),
        ]
    )
    func lostEvent(surviving: String, lost: String, expected: String) throws {
        if !surviving.isEmpty { world.member(room, bob, surviving) }
        recordLost(lost, in: room)
        try recover(rows)
        try expectAgreement(on: expected)
    }

    @Test(
        "A lost leave or ban wins if it is still being forwarded to a recovered account",
        arguments: [
            ("", ["ban"], "ban"), ("invite", ["ban"], "ban"), ("invite", ["leave"], "leave"),
            ("leave", ["invite", "ban"], "ban"), ("ban", ["leave"], "ban"),
            ("leave", ["ban", "leave", "invite"], "leave"), ("join", ["leave", "invite"], "leave"),
            ("invite", ["join"], "invite"),
        ]
    )
    func lostForwardedEvent(surviving: String, lost: [String], expected: String) throws {
        if !surviving.isEmpty { world.member(room, bob, surviving) }
        let sender = try #require(world.map.shared.first { $0 != home.partition })
        for membership in lost {
            var writer = ByteWriter()
            let message = MembershipForwarded(lostChange(membership, in: room), at: now)
            Fact.membershipForwarded(message).encode(into: &writer)
            let queued = OutboxQueued(target: home.partition.raw, message: writer.bytes)
            world.apply([.outboxQueued(queued)], in: sender)
        }
        world.restart(home.partition, recovery: 1)
        try recover(rows)
        try expectAgreement(on: expected)
    }

    @Test("An account receives a lost membership again", arguments: ["join", "invite", "ban"])
    func lostMessage(membership: String) throws {
        world.member(room, bob, "leave")
        world.member(room, bob, membership, isLate: true)
        try recover(home)
        try expectAgreement(on: membership)
    }

    @Test("A deactivated user leaves a room that has lost the leave")
    func lostLeaveRequest() throws {
        world.member(room, bob, "join")
        world.apply([.accountDeactivated(.init(userID: bob, erased: false))], in: home.partition)
        try recover(rows)
        try expectAgreement(on: "leave")
    }

    @Test("A lost room is reported as left and loses its alias, and device lists are announced")
    func lostRoom() throws {
        world.member(room, bob, "join")
        let (token, gone) = (try world.sync(device).nextBatch, world.neighbour(of: room))
        recordLost("join", in: gone)
        for (alias, id) in [("#gone:t", gone), ("#kept:t", room)] as [(RoomAlias, RoomID)] {
            let fact = AliasConfirmed(alias: alias, roomID: id, creator: bob)
            world.apply([.aliasConfirmed(fact)], in: home.partition)
        }
        try recover(rows)
        let response = try world.sync(device, since: token)
        #expect(response.at("rooms", "leave", gone) != nil)
        #expect(response.at("device_lists", "changed")?.elements.map(\.string) == [alice.raw])
        #expect(try home.alias("#gone:t") == nil && home.alias("#kept:t") != nil)
    }

    @Test("A lost account with a role becomes a deactivated account, and other names stay free")
    func lostAccount() throws {
        let (carol, dave): (UserID, UserID) = ("@carol:t", "@dave:t")
        let partition = world.map.partition(of: carol)
        world.apply([.roleSet(RoleSet(userID: carol, row: RoleRow(role: .owner)))], in: .control)
        world.apply(
            [carol, dave].map { .accountHome(.init(of: $0, in: partition)) },
            in: partition
        )
        world.apply([.keyBlockGranted(.init(first: 1, count: 2))], in: partition)
        try recover(world.makeView().reader(partition))
        #expect(try world.makeView().home(of: carol).account(carol)?.isDeactivated == true)
        #expect(try world.makeView().home(of: dave).account(dave) == nil)
    }

    @Test("A session ends at the restart, and its device can log in again only after the repairs")
    func signOut() async throws {
        func logIn(_ token: UInt8) throws {
            let login = AddDevice(userID: bob, deviceID: "D", tokenMAC: [token], displayName: nil)
            try run(.addDevice(login), in: home.partition)
        }
        func hasEnded(_ token: UInt8) throws -> Bool? {
            try world.service.localOwner(of: [token], in: home.partition)?.hasEnded
        }
        try logIn(1)
        #expect(try hasEnded(1) == false)
        world.restart(home.partition, recovery: 1)
        try logIn(2)
        #expect(try hasEnded(1) == true && hasEnded(2) == nil)
        await #expect(throws: NodeError.self) { try await world.service.latest([bob]) }
        try recover(home)
        #expect(try hasEnded(1) == true)
        #expect(try home.account(bob)?.passwordVersion ?? 0 >= 1 << 24)
        try logIn(2)
        #expect(try hasEnded(2) == false)
    }

    @Test(
        "A restriction that only the audit log shows is applied again",
        arguments: [
            ([("user.lock", "locked")], .byAdministrator),
            ([("user.lock", "locked"), ("user.unlock", "active")], []),
            (
                [("user.lock", "locked"), ("scim.user", "locked"), ("user.unlock", "locked")],
                .bySCIM
            ),
            ([("user.suspend", "suspended")], .suspension),
            ([("account.change-password", nil)], .byAdministrator),
        ] as [([(String, String?)], AccountLocks)]
    )
    func auditedLock(entries: [(String, String?)], expected: AccountLocks) throws {
        for (action, after) in entries { audit(action, of: bob.raw, after: after) }
        try recover(home)
        #expect(try home.account(bob)?.restrictions == expected)
    }

    @Test(
        "An audited deactivation or a destroyed key closes the account",
        arguments: [true, false]
    )
    func deactivation(isErased: Bool) throws {
        world.member(room, bob, "join")
        if isErased {
            world.destroyKey(of: bob)
        } else {
            audit("user.deactivate", of: bob.raw, after: "deactivated")
        }
        try recover(home)
        #expect(try home.account(bob)?.isDeactivated == true)
        try expectAgreement(on: "leave")
    }

    @Test("A lost legal hold is placed again unless it was lifted", arguments: [true, false])
    func legalHold(isLifted: Bool) throws {
        audit("hold.place", of: room.raw)
        if isLifted { audit("hold.lift", of: room.raw) }
        try recover(rows)
        #expect(try (rows.legalHold(on: room) == nil) == isLifted)
        #expect(try world.makeView().reader(.control).isExpiryPaused())
    }

    @Test("Push and delivery cursors beyond the cut return to the cut")
    func cursors() throws {
        let (id, partition) = (PusherID(app: "a", pushKey: "k"), rows.partition)
        var cursor = DeliveryCursor()
        cursor.positions = [.init(partition: partition, position: lostPosition)]
        cursor.pending = [.init(id: "1", events: [.init(roomID: room, position: lostPosition)])]
        let facts: [Fact] = [
            .pusherSet(PusherSet(userID: bob, id: id, deviceID: "D", sealed: [1])),
            .eventsPushed(
                .init(userID: bob, id: id, partition: partition.raw, position: lostPosition.raw)
            ),
            .deliveryCursorSet(DeliveryCursorSet(userID: bob, row: cursor)),
        ]
        world.apply(facts, in: home.partition)
        let bridge = IntegrationRow(
            id: .init(trusted: "i"),
            kind: .applicationService,
            name: "bob",
            owner: "unix:root",
            account: bob,
            createdAt: now
        )
        world.apply([.integrationSet(IntegrationSet(bridge))], in: .control)
        let end = world.nextPosition(of: room)
        try recover(rows)
        #expect(try home.pushed(to: id, of: bob)[partition]?.next == end)
        let stored = try #require(try home.deliveryCursor(of: bob))
        #expect(stored.positions.map(\.position) == [end] && stored.pending.isEmpty)
    }
}
