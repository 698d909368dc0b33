import Homeserver
import MatrixModel
import Primitives
import Projections
import TestLiterals
import Testing

/// A directory that contains the homes of one partition.
final class StoredHomes: AccountDirectory.Storage {
    private let rows: StateReader
    init(_ rows: StateReader) { self.rows = rows }
    func home(of user: UserID) -> PartitionID? { try? rows.accountHome(of: user) }
    var partitions: [PartitionID] { [] }
}

/// Tests the decisions of a name's hash partition and of its regional partition.
@Suite("The home of an account")
struct AccountHomeTests {
    private let user: UserID = "@li:t.example"
    private let room: RoomID = "!r:t.example"
    private let home = PartitionID(2)
    private var assign: Command.Action {
        .assignAccountHome(AssignAccountHome(AccountHome(of: user, in: home)))
    }
    private var create: Command.Action {
        .createAccount(
            CreateAccount(userID: user, passwordHash: "", isAdministrator: false, device: nil)
        )
    }
    private let spelling = Command.Action.reserveSpelling(ReserveSpelling(userID: "@Li:t.example"))
    private var invitation: Command.Action {
        let header = EmailHeader(.invitation, timelineNumber: 0, queuedAt: 1, expiresAt: 2)
        return .queueEmail(
            QueueEmail(QueuedEmailID(userID: user, number: 1), header, plaintext: [])
        )
    }

    private func leader(of partition: PartitionID = PartitionID(1)) throws -> Leader {
        try Leader(seed: 1, of: partition, map: PartitionMap(count: 2))
    }

    private func change(_ membership: String, at position: UInt64) -> MembershipChanged {
        MembershipChanged(
            userID: user,
            roomID: room,
            membership: membership,
            eventID: "$e\(position)",
            sender: user,
            roomPartition: 1,
            position: position,
            strippedState: [],
            isDirect: false
        )
    }

    private func delivery(_ sequence: UInt64, _ message: Fact) -> Command.Action {
        .deliverMessage(
            DeliverMessage(source: PartitionID(1), sequence: sequence, after: nil, message: message)
        )
    }

    /// Returns the messages that a decision queues for the regional partition.
    private func forwarded(by decision: Decision) throws -> [Fact] {
        guard case .append(let facts, _) = decision else { return [] }
        return try facts.compactMap {
            guard case .outboxQueued(let queued) = $0, queued.target == home.raw else { return nil }
            var reader = ByteReader(queued.message)
            let fact = try Fact(from: &reader)
            guard case .membershipForwarded(let message) = fact else { return fact }
            return .membershipForwarded(.init(message.change, at: .zero))
        }
    }

    @Test("The hash partition refuses a bound name in any spelling, and redirects its commands")
    func bound() throws {
        var hashed = try leader()
        _ = try hashed.run(assign)
        #expect(try hashed.run(assign).repeated == .done)
        #expect(try hashed.run(create).rejection?.code == .userInUse)
        #expect(try hashed.run(spelling).rejection == .differsOnlyByCase)
        let profile = SetProfile(userID: user, displayName: "Li", avatarURL: nil)
        for action in [invitation, .setProfile(profile)] {
            #expect(try hashed.run(action).rejection?.movedTo == home)
        }
    }

    @Test("An account, another spelling or an invitation email keeps a name in its hash partition")
    func used() throws {
        for first in [create, spelling, invitation] {
            var hashed = try leader()
            _ = try hashed.run(first)
            #expect(try hashed.run(assign).repeated == .done)
            #expect(try hashed.reader.accountHomes().isEmpty)
        }
    }

    @Test("A regional partition stores the home with the account")
    func copy() throws {
        var regional = try leader(of: home)
        _ = try regional.run(create)
        #expect(try regional.reader.accountHomes() == [AccountHome(of: user, in: home)])
        #expect(try regional.run(create).rejection?.code == .userInUse)
    }

    @Test("An earlier membership follows the name to its region")
    func earlierMembership() throws {
        var hashed = try leader()
        let ban = change("ban", at: 5)
        _ = try hashed.run(delivery(1, .membershipChanged(ban)))
        #expect(
            try forwarded(by: hashed.run(assign).decision) == [
                .membershipForwarded(.init(ban, at: .zero))
            ]
        )
        #expect(try hashed.reader.memberships(user).isEmpty)
    }

    @Test("Messages are forwarded while the home is still in flight")
    func inFlight() throws {
        var hashed = try leader()
        _ = try hashed.decide(assign)
        let invite = change("invite", at: 5)
        let decision = try hashed.decide(delivery(1, .membershipChanged(invite)))
        #expect(try forwarded(by: decision) == [.membershipForwarded(.init(invite, at: .zero))])
        let redaction = Fact.strippedStateRedacted(
            .init(
                roomID: room,
                roomVersion: .v11,
                eventID: "$e",
                redactionID: "$r",
                userIDs: [user]
            )
        )
        #expect(try forwarded(by: hashed.decide(delivery(2, redaction))) == [redaction])
    }

    @Test("A forwarded membership is dropped only if a later one has overtaken it")
    func overtaken() throws {
        var regional = try leader(of: home)
        _ = try regional.run(
            delivery(1, .membershipForwarded(.init(change("invite", at: 5), at: 1)))
        )
        #expect(try regional.reader.membership(user, room)?.membership == "invite")
        _ = try regional.run(delivery(2, .membershipChanged(change("ban", at: 7))))
        _ = try regional.run(delivery(3, .membershipForwarded(.init(change("join", at: 6), at: 1))))
        #expect(try regional.reader.membership(user, room)?.membership == "ban")
    }
}
