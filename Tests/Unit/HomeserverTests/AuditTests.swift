import AuditLog
import Encryption
import Homeserver
import MatrixModel
import Primitives
import Projections
import TestLiterals
import Testing

/// Tests that the subject of an audit entry is erased with the account's key.
@Suite("Audit events and audit entries")
struct AuditTests {
    private let anna: UserID = "@anna:t.example"
    private let month = MonthKeys(month: 1, names: 50, details: 51)

    private func read(_ leaf: [UInt8], without gone: [UInt64] = []) throws -> [String] {
        let entry = try #require(AuditEntry(leaf))
        let entryKeys = entry.entryKeys { id in
            guard !gone.contains(id), case .found(let key) = NumberedKeys().key(id) else {
                return nil
            }
            return key
        }
        return entry.decryptedDetails(with: entryKeys).map(\.value)
    }

    private func leaves(in outcome: Leader.Outcome) throws -> [[UInt8]] {
        try (outcome.facts ?? []).compactMap { fact in
            guard case .outboxQueued(let queued) = fact, queued.target == PartitionID.audit.raw
            else { return nil }
            var reader = ByteReader(queued.message)
            guard case .auditEntryAdded(let added) = try Fact(from: &reader) else { return nil }
            return added.leaf
        }
    }

    @Test(
        "An action and its audit entry share one log entry, and each field is erased with its own keys"
    )
    func together() throws {
        var leader = try Leader(withAccount: anna)
        let event = AuditEvent(
            "user.lock",
            actor: ByteString("@sam:t"),
            role: "owner",
            address: "::1",
            subject: anna
        )
        let lock = LockAccount(userID: anna, for: .byAdministrator, isLocked: true)
        let draft = AuditEntryDraft(event, month: month, actorKey: 9, subjectKey: 1)
        let command = Command.Action.audited(Audited(.lockAccount(lock), draft))
        let leaf = try #require(try leaves(in: leader.run(command)).first)
        #expect(try leader.reader.account(anna)?.locks == .byAdministrator)
        let (gone, rest) = (AuditEntry.erased, ["owner", "active", "locked"])
        #expect(try read(leaf) == ["@sam:t", "::1", anna.raw] + rest)
        #expect(try read(leaf, without: [9]) == ["@sam:t", gone, anna.raw] + rest)
        #expect(try read(leaf, without: [1]) == ["@sam:t", "::1", gone] + rest)
        #expect(try read(leaf, without: [51]) == ["@sam:t", gone, gone] + rest)
        #expect(try read(leaf, without: [50, 51]) == [gone, gone, gone] + rest)
        #expect(try leader.run(command).facts == nil, "nothing happened the second time")
    }

    @Test("The subject of an account creation audit entry is erased with that account's key")
    func newAccount() throws {
        var leader = try Leader(seed: 1)
        let create = Command.Action.createAccount(
            CreateAccount(userID: anna, passwordHash: "", isAdministrator: false, device: nil)
        )
        let draft = AuditEntryDraft(try #require(create.defaultAuditEvent), month: month)
        let leaf = try #require(try leaves(in: leader.run(.audited(Audited(create, draft)))).first)
        #expect(try read(leaf).first == anna.raw)
        #expect(try read(leaf, without: [1]).first == AuditEntry.erased)
    }

    @Test(
        "A full disk still accepts audit entries for privileged actions, but not for logins or denied actions"
    )
    func reserve() throws {
        var leader = try Leader(seed: 1, of: .audit)
        leader.space = .critical
        let refused = AuditEntryDraft(AuditEvent("user.lock", .refused), month: month)
        #expect(
            try leader.run(.recordAuditEvents(RecordAuditEvents([refused]))).rejection
                == .storageFull
        )
        let login = AuditEntryDraft(AuditEvent("login"), month: month)
        #expect(
            try leader.run(.recordAuditEvents(RecordAuditEvents([login]))).rejection == .storageFull
        )
        let failures = CountAuditEvents([.init(time: 0, count: 1, draft: refused)])
        #expect(try leader.run(.countAuditEvents(failures)).rejection == .storageFull)
        #expect(try leader.run(.beginAuditMonth(BeginAuditMonth(2))).facts != nil)
        _ = try leader.run(
            .recordAuditEvents(
                RecordAuditEvents([AuditEntryDraft(AuditEvent("a", .begun), month: month)])
            )
        )
        #expect(try leader.reader.auditTree().size == 1)
    }

    @Test(
        "Login failures that three nodes count for one account, network and minute form one audit entry"
    )
    func failures() throws {
        var leader = try Leader(seed: 1, of: .audit)
        for (count, network) in [(5, "a"), (6, "a"), (7, "a"), (1, "b")] as [(UInt64, String)] {
            let draft = AuditEntryDraft(
                AuditEvent("login", .failed, address: network),
                month: month
            )
            let tally = CountAuditEvents.EventCount(
                time: 1_699_999_940_000,
                count: count,
                draft: draft
            )
            _ = try leader.run(.countAuditEvents(CountAuditEvents([tally])))
        }
        for _ in 0..<20 { _ = try leader.run(.countAuditEvents(CountAuditEvents([]))) }
        let entries = try leader.reader.auditEntries(0..<9).map {
            try read($0).joined(separator: " ")
        }
        #expect(entries.sorted() == ["a 18", "b 1"])
        #expect(try !leader.reader.hasPendingEventCounts())
    }

    @Test(
        "Audit details expire within 90 days, and names are kept for at least their retention period"
    )
    func ages() {
        let day: UInt64 = 86_400_000
        func expired(at now: UInt64) -> [UInt64] {
            month.expired(namesDays: 365) {
                WallTime(milliseconds: now).subtracting(milliseconds: $0 * day)
            }
        }
        #expect(MonthKeys.month(at: WallTime(milliseconds: 30 * day)) == 1)
        #expect(MonthKeys.month(at: WallTime(milliseconds: 60 * day - 1)) == 1)
        #expect(expired(at: 120 * day - 1) == [])
        #expect(expired(at: 120 * day) == [51])
        #expect(expired(at: 425 * day - 1) == [51])
        #expect(expired(at: 425 * day) == [51, 50])
    }

    @Test("Data expires only when both the date and the cluster's uptime have advanced")
    func uptime() throws {
        var leader = try Leader(seed: 1, of: .audit)
        func day(_ number: UInt64) -> WallTime { WallTime(milliseconds: number * 86_400_000) }
        func cutoff(running days: UInt64, on date: UInt64) throws -> WallTime {
            _ = try leader.run(UptimeSample(hours: days * 24, time: day(date)).command)
            return try leader.reader.retentionCutoff(days: 10, now: day(date))
        }
        #expect(try cutoff(running: 0, on: 1_000) == .zero)
        #expect(try cutoff(running: 1, on: 1_001) == .zero)
        #expect(try cutoff(running: 11, on: 1_011) == day(1_001))
        #expect(try cutoff(running: 12, on: 5_000) == day(1_001), "the clock jumped ahead")
        #expect(try cutoff(running: 20, on: 5_008) == day(1_011))
        #expect(try cutoff(running: 21, on: 5_009) == day(4_999), "the new date has lasted")
        #expect(try cutoff(running: 22, on: 1_022) == day(1_012), "the clock was corrected")
    }

    @Test("Long lists of networks and devices continue in further audit entries")
    func longLists() throws {
        var leader = try Leader(seed: 1, of: .audit)
        let list = (0..<2_000).map { "10.0.\($0 / 250).\($0 % 250)" }.joined(separator: " ")
        var event = AuditEvent("a", address: "::1", device: ByteString(list), subject: anna)
        event.personal = AuditDetail.split("networks", list)
        event.details = AuditDetail.split("after", list)
        let draft = AuditEntryDraft(event, month: month)
        _ = try leader.run(.recordAuditEvents(RecordAuditEvents([draft])))
        let details = try leader.reader.auditEntries(0..<99).flatMap { leaf -> [AuditDetail] in
            let entry = try #require(AuditEntry(leaf))
            let keys = entry.entryKeys {
                if case .found(let key) = NumberedKeys().key($0) { key } else { nil }
            }
            return entry.decryptedDetails(with: keys)
        }
        for name in ["device", "networks", "after"] {
            #expect(details.filter { $0.name.hasPrefix(name) }.map(\.value).joined() == list)
        }
    }
}
