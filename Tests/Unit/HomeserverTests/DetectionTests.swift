import Homeserver
import MatrixModel
import Primitives
import Projections
import TestLiterals
import Testing

extension DetectionRow {
    static let golden = DetectionRow(
        id: "i",
        kind: .sharedSession,
        response: .lock,
        subjectHash: 1,
        originHash: 2,
        detectedAt: 5,
        endsAt: 300,
        ciphertext: [9]
    )
    static let goldenHex = "016903040000000000000001000000000000000205ac02000109"
}

extension Detection {
    static let golden = Detection(
        Subject(.sharedSession, userID: "@a:t", network: IPAddress(ipv4: 0x0A01_0203)),
        deviceID: "D",
        evidence: "e"
    )
    static let goldenHex = "03010440613a740100000000000000000000ffff0a0102030101440165"
}

/// Tests the bounds on stored detections, and the deletion of baselines.
@Suite("Detection rows")
struct DetectionTests {
    /// The initial time of a `Leader`'s clock, which advances by one second with each command.
    private let start: WallTime = 1_700_000_000_000

    private func row(
        _ id: Int,
        subject: Int? = nil,
        origin: Int = 0,
        kind: DetectionKind = .spam,
        at time: WallTime
    ) -> DetectionRow {
        DetectionRow(
            id: "\(id)",
            kind: kind,
            response: .alert,
            subjectHash: UInt64(subject ?? id),
            originHash: UInt64(origin),
            detectedAt: time,
            endsAt: time.adding(milliseconds: Detection.openMilliseconds)
        )
    }

    private func record(_ row: DetectionRow) -> Command.Action {
        .recordDetection(RecordDetection(row, .golden, keyID: 1))
    }

    @Test("Further evidence extends an open detection, but not a dismissed one")
    func repeated() throws {
        var leader = try Leader(seed: 1)
        let later = row(2, subject: 1, at: start.adding(milliseconds: 1_000))
        for one in [row(1, at: start), later] { _ = try leader.run(record(one)) }
        _ = try leader.run(.dismissDetection(DismissDetection(id: "1")))
        _ = try leader.run(record(row(3, subject: 1, at: start.adding(milliseconds: 2_000))))
        let rows = try leader.reader.detections()
        #expect(rows.map(\.id) == ["1"])
        #expect(rows.map(\.endsAt) == [later.endsAt])
        #expect(rows.map(\.isDismissed) == [true])
    }

    @Test("An origin at its limit replaces its own ended detections, and is then refused")
    func originLimit() throws {
        var leader = try Leader(seed: 1)
        _ = try leader.run(record(row(0, at: start.subtracting(milliseconds: 7_200_000))))
        for id in 1...DetectionRow.perOriginMax {
            #expect(try leader.run(record(row(id, at: start))).rejection == nil)
        }
        #expect(try leader.run(record(row(98, at: start))).rejection != nil)
        #expect(try leader.run(record(row(99, origin: 1, at: start))).rejection == nil)
        #expect(try leader.reader.detections().count == DetectionRow.perOriginMax + 1)
    }

    @Test("A flood of one kind does not displace an older detection of another kind")
    func totalLimit() throws {
        var leader = try Leader(seed: 1)
        let rare = row(0, kind: .sharedSession, at: start.subtracting(milliseconds: 1))
        let flood = (1..<DetectionRow.countMax).map { row($0, origin: $0, at: start) }
        try leader.record(([rare] + flood).map { .detectionsChanged(.init(stored: $0)) })
        _ = try leader.run(record(row(5_000, origin: 5_000, at: start)))
        let ids = try leader.reader.detections().map(\.id)
        #expect(ids.count == DetectionRow.countMax)
        #expect(ids.contains("0") && ids.contains("5000"))
    }

    @Test("A detection is deleted 30 days after its end")
    func expiry() throws {
        var leader = try Leader(seed: 1)
        for days in [29, 31] {
            let time = start.subtracting(milliseconds: UInt64(days) * 86_400_000)
            _ = try leader.run(record(row(days, at: time)))
        }
        _ = try leader.run(.expireDetections(ExpireDetections()))
        #expect(try leader.reader.detections().map(\.id) == ["29"])
    }

    @Test("Deactivating an account deletes its baseline and prevents a new one")
    func baseline() throws {
        var leader = try Leader(withAccount: "@a:t")
        let store = Command.Action.setBaseline(SetBaseline(userID: "@a:t", content: [1]))
        _ = try leader.run(store)
        #expect(try leader.reader.usersWithBaseline() == ["@a:t"])
        _ = try leader.run(.deactivateAccount(DeactivateAccount(userID: "@a:t", erase: false)))
        #expect(try leader.run(store).rejection != nil)
        #expect(try leader.reader.usersWithBaseline() == [])
    }
}
