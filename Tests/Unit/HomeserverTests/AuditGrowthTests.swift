import AuditLog
import Encryption
import Homeserver
import MatrixModel
import Primitives
import Projections
import Testing

@Suite("Allowances and expiry of the audit log")
struct AuditGrowthTests {
    private static let start: UInt64 = 1_700_000_000_000
    private var leader: Leader

    init() throws {
        leader = try Leader(seed: 1, of: .audit)
    }

    private func day(_ number: UInt64) -> WallTime {
        WallTime(milliseconds: Self.start + number * millisecondsPerDay)
    }

    private mutating func record(_ event: AuditEvent, times: Int = 1) throws {
        let draft = AuditEntryDraft(event, month: MonthKeys(month: 1, names: 50, details: 51))
        let command = RecordAuditEvents(Array(repeating: draft, count: times))
        let outcome = try leader.run(.recordAuditEvents(command))
        #expect(outcome.facts == outcome.factsFromRows)
    }

    /// Lets a day pass, and returns the counts of all summaries in ascending order.
    private mutating func summaries() throws -> [Int] {
        leader.advanceClock(byMilliseconds: millisecondsPerDay)
        _ = try leader.run(.countAuditEvents(CountAuditEvents([])))
        let entries = try leader.reader.auditEntries(0..<9_999).compactMap { AuditEntry($0) }
        return entries.filter { $0["summary"] != nil }.compactMap { Int($0["count"] ?? "") }
            .sorted()
    }

    @Test("An account's excess entries are summarized without affecting other accounts or actions")
    mutating func accountAllowance() throws {
        let (anna, ben) = (ByteString("@anna:t"), ByteString("@ben:t"))
        for _ in 0..<2 { try record(AuditEvent("logout", actor: anna), times: 75) }
        try record(AuditEvent("user.lock", .refused, actor: anna, role: "user"), times: 107)
        try record(AuditEvent("logout", actor: ben))
        try record(AuditEvent("user.lock", actor: ben, role: "support"), times: 120)
        let counts = try summaries()
        #expect(counts == [7, 50])
        #expect(try leader.reader.endedAuditPeriodNames(at: day(9)).isEmpty)
        try record(AuditEvent("logout", actor: anna))
        #expect(try leader.reader.auditTree().size == 324)
    }

    @Test("Anonymous clients have an allowance for each network and a shared one")
    mutating func anonymousAllowance() throws {
        var event = AuditEvent("login", .failed, address: "a", details: [AuditDetail("count", "2")])
        try record(event, times: 300)
        event.address = nil
        try record(event, times: 150)
        #expect(try leader.reader.auditTree().size == 200)
        for network in 0..<20 {
            event.address = String(network)
            try record(event, times: 100)
        }
        #expect(try leader.reader.auditTree().size == 1_999)
        let counts = try summaries()
        #expect(counts == [400, 502])
    }

    @Test("Omitted detections without an account are summarized above the allowance")
    mutating func omittedDetections() throws {
        try record(AuditEvent("detection.omit"), times: 150)
        let counts = try summaries()
        #expect(counts == [50])
    }

    /// Adds one bundle of entries for each date, and a period of 90 days.
    private mutating func fill(_ days: [UInt64]) throws {
        for date in days {
            let added = AuditEntryAdded(AuditEntry(time: day(date), action: "a", outcome: "b"))
            try leader.record(Array(repeating: .auditEntryAdded(added), count: 256))
        }
        _ = try leader.run(.setAuditRetention(SetAuditRetention(days: 90, mayShorten: true)))
        _ = try leader.run(UptimeSample(hours: 0, time: day(100)).command)
        leader.advanceClock(byMilliseconds: 200 * millisecondsPerDay)
    }

    private mutating func addUptime() throws {
        _ = try leader.run(UptimeSample(hours: 100 * 24, time: day(200)).command)
    }

    private mutating func expire(_ count: UInt64, checkedAt: UInt64 = 999) throws -> UInt64 {
        let command = ExpireAuditEntries(count: count, checkedAt: LogIndex(checkedAt))
        _ = try leader.run(.expireAuditEntries(command))
        return try leader.reader.expiredAuditCount()
    }

    @Test("Expiry needs uptime, old entries and a current view of the holds, and keeps the hashes")
    mutating func expiry() throws {
        try fill([1, 2, 150])
        let hash = try leader.reader.auditHash(at: 255)
        let withoutUptime = try expire(256)
        try addUptime()
        _ = try leader.run(.fenceDeletions(FenceDeletions()))
        let results = try [withoutUptime, expire(256, checkedAt: 1), expire(512), expire(256)]
        #expect(results == [0, 0, 0, 256])
        #expect(try leader.reader.auditEntries(255..<256).first == hash?.bytes)
        #expect(try leader.reader.auditHash(at: 255) == hash)
        #expect(try leader.reader.isAuditExpiryRecorded())
        try leader.record([.auditEntriesExpired(AuditEntriesExpired(count: 512))])
        #expect(try !leader.reader.isAuditExpiryRecorded())
    }

    @Test("Entries with wrong dates neither block expiry nor expire early")
    mutating func wrongDates() throws {
        try fill([50, 9_000, 60, 1, 1, 150])
        try addUptime()
        #expect(try leader.reader.expirableAuditCount(now: day(200), limit: .max) == 512)
        #expect(try leader.reader.expirableAuditCount(now: day(200), limit: 511) == nil)
    }

    @Test("A shorter period must be confirmed, and cannot be below the minimum")
    mutating func shortening() throws {
        let steps: [(days: UInt64?, mayShorten: Bool, result: UInt64?)] = [
            (365, false, nil), (89, true, nil), (365, true, 365), (364, false, 365),
            (400, false, 400), (nil, false, nil),
        ]
        for step in steps {
            let command = SetAuditRetention(days: step.days, mayShorten: step.mayShorten)
            _ = try leader.run(.setAuditRetention(command))
            #expect(try leader.reader.auditRetentionDays() == step.result)
        }
    }
}
