import Encryption
import Homeserver
import KeyValue
import MatrixModel
import Primitives
import Projections
import TestLiterals
import Testing

@Suite("Email queue")
struct EmailQueueTests {
    private static let time: WallTime = 1_000_000

    private func email(
        _ number: UInt64,
        _ kind: EmailKind = .invitation,
        to user: UserID? = nil
    ) -> QueuedEmail {
        QueuedEmail(
            QueuedEmailID(userID: user ?? UserID(trusted: "@u\(number):t"), number: number),
            EmailHeader(kind, timelineNumber: 1, queuedAt: Self.time, expiresAt: 9_000_000),
            EmailProgress(.waiting, attempts: 0, dueAt: Self.time)
        )
    }

    private func queueing(_ email: QueuedEmail) -> Command.Action {
        .queueEmail(QueueEmail(email.id, email.header, plaintext: [1]))
    }

    private func schedule(
        _ queue: [QueuedEmail],
        timeline: UInt64 = 1,
        canSend: Bool = true
    ) -> EmailSchedule {
        var schedule = EmailSchedule(timelineNumber: timeline, canSend: canSend)
        schedule.update(queue, isPrimary: true, at: Self.time)
        return schedule
    }

    private func second(_ count: UInt64) -> MonotonicTime {
        MonotonicTime.zero.adding(milliseconds: count * 1_000)
    }

    @Test("An invitee's account receives the key that encrypted the invitations, and no other does")
    func reservedKey() throws {
        var leader = try Leader(seed: 1)
        let invitations = [email(1, to: "@a:t"), email(2, to: "@a:t")]
        for each in invitations { _ = try leader.run(queueing(each)) }
        for user in ["@b:t", "@a:t", "@c:t"] as [UserID] {
            let account = CreateAccount(
                userID: user,
                passwordHash: "",
                isAdministrator: false,
                device: nil
            )
            let outcome = try leader.run(.createAccount(account))
            #expect(outcome.facts == outcome.factsFromRows)
            let keyID = try #require(try leader.reader.account(user)).keyID
            for each in invitations {
                let row = try #require(try leader.reader[leader.reader.keys.queuedEmail(each.id)])
                let used = try ItemSealer.keyID(of: row.ciphertext[...]).raw
                #expect((used == keyID) == (user == "@a:t"))
            }
        }
    }

    @Test("A user's waiting messages of one kind are limited, and block no other kind or user")
    func bound() throws {
        var leader = try Leader(withAccount: "@a:t")
        let queue =
            (1...21).map { email($0, .digest, to: "@a:t") } + [
                email(22, to: "@a:t"), email(23, .digest),
            ]
        let rejected = try queue.filter { try leader.run(queueing($0)).rejection != nil }
        #expect(rejected.map(\.id.number) == [21])
    }

    @Test("Only one of two claims succeeds, and a delivery removes the user's earlier failure")
    func claims() throws {
        var leader = try Leader(withAccount: "@a:t")
        let (first, later) = (email(1, to: "@a:t"), email(2, to: "@a:t"))
        func advance(_ email: QueuedEmail, _ state: EmailProgress.State) throws -> MatrixError? {
            try leader.run(
                .advanceEmail(AdvanceEmail(email, to: .init(state, attempts: 1, dueAt: 5)))
            ).rejection
        }
        for each in [first, later] { _ = try leader.run(queueing(each)) }
        #expect(
            try [advance(later, .waiting), advance(later, .waiting)] == [nil, .changedMeanwhile]
        )
        #expect(try advance(first, .refused) == nil)
        #expect(try leader.reader[leader.reader.keys.queuedEmail(first.id)]?.ciphertext == [])
        #expect(try advance(later, .sent) == nil)
        #expect(try leader.reader.queuedEmails().isEmpty)
    }

    @Test("Requested messages are limited per hour and per day, and outdated counts are deleted")
    func limits() throws {
        var leader = try Leader(seed: 1)
        var accepted: [Int] = []
        for hours: UInt64 in [1, 1, 1, 1, 24, 24] {
            accepted.append(
                try (0..<5).count { _ in try leader.run(.chargeEmail(ChargeEmail("n"))).facts != nil
                }
            )
            leader.advanceClock(byMilliseconds: hours * 3_600_000)
        }
        #expect(accepted == [3, 3, 3, 1, 0, 3])
        let facts = try leader.run(.chargeEmail(ChargeEmail("m"))).facts
        #expect(facts?.first == .emailCharged(EmailCharged("n", at: [])))
    }

    @Test("A password reset overtakes 10,000 invitations, even if all of them are slow")
    func priority() {
        let invitations = (1...10_000).map { email($0) }
        var sender = schedule(invitations)
        let started = (0..<20).compactMap { sender.start(at: Self.time, now: second($0)) }
        #expect(started.count == 6)
        let queue = invitations + [email(0, .passwordReset), email(10_001)]
        sender.update(queue, isPrimary: true, at: Self.time)
        for var each in [sender, schedule(queue)] {
            let next = each.start(at: Self.time, now: second(20))
            #expect(next?.email.header.kind == .passwordReset)
        }
    }

    @Test(
        "An outage slows the attempts down, and a rejected recipient does not",
        arguments: [
            EmailSchedule.Outcome.unavailable, .refused, .deferred,
        ]
    )
    func backoff(outcome: EmailSchedule.Outcome) {
        var sender = schedule((1...100).map { email($0) })
        var attempts = 0
        for now in (0..<60).map(second) {
            guard let next = sender.start(at: Self.time, now: now) else { continue }
            sender.finish(next.email, outcome, now: now)
            attempts += 1
        }
        #expect(attempts == (outcome == .unavailable ? 8 : 60))
        #expect(sender.problem(now: second(60)) != nil)
        sender.finish(email(1), .sent, now: second(60))
        #expect(sender.problem(now: second(60)) == nil)
    }

    @Test("A node without email settings removes expired and restored messages, and claims none")
    func removal() {
        let cases: [(UInt64, WallTime, EmailProgress.State?)] = [
            (1, Self.time, nil), (1, 9_000_000, .expired), (2, Self.time, .discarded),
        ]
        for (timeline, time, state) in cases {
            var sender = schedule([email(1)], timeline: timeline, canSend: false)
            let next = sender.start(at: time, now: .zero)
            #expect(next?.progress.state == state)
        }
    }
}
