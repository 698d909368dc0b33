import Alerting
import Homeserver
import MatrixModel
import Primitives
import Testing

/// Tests the thresholds of the alerts and their formats.
@Suite("Alert rules and formats")
struct AlertRuleTests {
    private static let day: UInt64 = 86_400_000
    private let now = WallTime(milliseconds: 1_000 * day)

    /// Returns the observation of three healthy nodes after a change.
    private func observe(
        hasQuorum: Bool? = true,
        firing: Set<AlertKey> = [],
        _ change: (inout [NodeFacts]) -> Void
    ) -> AlertObservation {
        var nodes = ["a", "b", "c"].map { name in
            var node = NodeFacts(name: name)
            (node.disk, node.clockOffsetMilliseconds) = ((100, 1_000), -500)
            node.certificateExpiresAt = now.adding(milliseconds: 14 * Self.day)
            return node
        }
        change(&nodes)
        return AlertObservation(nodes: nodes, hasQuorum: hasQuorum, firing: firing, now: now)
    }

    private func summary(_ observation: AlertObservation) -> [String] {
        observation.conditions.map {
            "\($0.kind.rawValue) \($0.target) \(AlertRecord($0, $1, since: now).severity)"
        }.sorted()
    }

    @Test("An upgrade is a warning until the cluster has reached the new level")
    func unfinishedUpgrade() {
        let report = UpgradeReport(levels: .first...FeatureLevel(2), recordedLevel: .first)
        let node = UpgradeStatus.Member(
            id: NodeID(1),
            name: "a",
            isUp: true,
            release: ("2", report)
        )
        let pending = AlertObservation(upgrade: UpgradeStatus(level: .first, members: [node]))
        #expect(summary(pending) == ["upgrade_unfinished  warning"])
        let finalized = UpgradeStatus(level: FeatureLevel(2), members: [node])
        #expect(AlertObservation(upgrade: finalized).isClear(AlertKey(.upgradeUnfinished)))
    }

    @Test("Values at the thresholds raise nothing, and values beyond them raise one alert")
    func thresholds() {
        #expect(summary(observe { _ in }) == [])
        #expect(summary(observe { $0[2].disk = (99, 1_000) }) == ["disk_filling c warning"])
        #expect(summary(observe { $0[2].isBelowReserve = true }) == ["disk_filling c critical"])
        let firing = observe(firing: [AlertKey(.diskFilling, "c")]) { _ in }
        #expect(summary(firing) == ["disk_filling c warning"])
        #expect(
            summary(observe { $0[2].clockOffsetMilliseconds = -501 }) == ["clock_skew c warning"]
        )
        #expect(summary(observe { $0[2].auditDivergence = "x" }) == ["audit_divergence c critical"])
        for (days, severity) in [(1_013, "warning"), (1_002, "critical"), (999, "critical")] {
            let end = WallTime(milliseconds: UInt64(days) * Self.day)
            let found = observe { $0[2].certificateExpiresAt = end }
            #expect(summary(found) == ["certificate_expiring c \(severity)"])
        }
    }

    @Test("A node in a minority reports the quorum and leaves the alerts of other nodes unchanged")
    func minority() {
        let one = observe { $0[2].isUp = false }
        #expect(summary(one) == ["node_down c critical"])
        #expect(!one.isClear(AlertKey(.diskFilling, "c")))
        let two = observe(hasQuorum: false) { ($0[1].isUp, $0[2].isUp) = (false, false) }
        #expect(summary(two) == ["quorum_lost  critical"])
        #expect(!two.isClear(AlertKey(.nodeDown, "c")))
        #expect(two.isClear(AlertKey(.nodeDown, "removed")))
        #expect(!observe(hasQuorum: nil) { _ in }.isClear(AlertKey(.quorumLost)))
    }

    @Test("A local problem names its node, and a node without a message changes no alert")
    func localAlerts() {
        let found = AlertObservation(local: [
            ("a", LocalAlerts([.splitBrain: "e", .filesLost: "e", .nodeDown: "not local"])),
            ("b", LocalAlerts([.filesLost: "e"])), ("c", nil),
        ])
        #expect(summary(found) == ["files_lost  warning", "split_brain a critical"])
        #expect(found.isClear(AlertKey(.splitBrain, "b")))
        #expect(!found.isClear(AlertKey(.splitBrain, "c")))
        #expect(found.isClear(AlertKey(.splitBrain, "removed")))
    }

    @Test("A nearly full disk does not suppress the alert for another problem of the node")
    func degradedAndFull() {
        let found = observe { nodes in
            nodes[1].degradation = "its disk is slow"
            nodes[1].isBelowReserve = true
        }
        #expect(summary(found).contains("node_degraded b warning"))
    }

    @Test("A kind that the previous release cannot decode is unknown until the finalization")
    func featureLevels() {
        var found = observe { nodes in
            nodes[1].degradation = "its disk is slow"
            nodes[2].isUp = false
        }
        found.restrict(to: .lowest)
        #expect(summary(found) == ["node_degraded b warning", "node_down c critical"])
        // No kind is newer than the lowest level yet.
        found.restrict(to: FeatureLevel(FeatureLevel.lowest.raw - 1))
        #expect(summary(found) == [])
        #expect(!found.isClear(AlertKey(.nodeDegraded, "b")))
    }

    @Test("A flood of detections raises eleven alerts and displaces none that is firing")
    func detections() {
        let all = (0..<500).map { (id: "d\($0)", kind: "spam") }
        let found = AlertObservation(detections: all, firing: [AlertKey(.detection, "d0")])
        #expect(found.conditions.count == 11)
        #expect(!found.isClear(AlertKey(.detection, "d0")))
        #expect(!found.isClear(AlertKey(.detection, "d499")))
    }

    private func bytes(_ hex: String) -> [UInt8] {
        let digits = Array(hex)
        return stride(from: 0, to: digits.count, by: 2).compactMap {
            UInt8(String(digits[$0...$0 + 1]), radix: 16)
        }
    }

    private var record: AlertRecord {
        let condition = AlertCondition(isCritical: true, "e")
        return AlertRecord(AlertKey(.test, "a"), condition, since: WallTime(milliseconds: 300))
    }

    @Test("A ledger and a report are read from the golden bytes of version 1")
    func goldenBytes() throws {
        let ledger = "01" + "04746573740161" + "ac02" + "01" + "0165" + "ac02" + "00" + "0000"
        #expect(try AlertLedger(versioned: self.bytes("01" + ledger)[...]) == AlertLedger([record]))
        let report = AlertReport(
            .ready,
            notifier: NodeID(3),
            errors: [.room: "x"],
            ledger: AlertLedger([record])
        )
        let bytes = self.bytes("01" + "02" + "00000003" + "00" + "010178" + ledger)
        #expect(try AlertReport(versioned: bytes[...]) == report)
        for count in bytes.indices {
            #expect(throws: DecodeError.self) { try AlertReport(versioned: bytes[..<count]) }
        }
    }

    @Test("Version 2 of a report encodes the email channel")
    func emailChannel() throws {
        var engine = AlertEngine(holdMilliseconds: 1, channels: [.email])
        let pending = AlertLedger([record]).pending(for: .email, AlertSilences(), now: now)
        engine.noteDelivery(of: try #require(pending.first), to: .email)
        let report = AlertReport(
            .ready,
            notifier: nil,
            errors: [.email: "x"],
            ledger: engine.ledger
        )
        let ledger = "0104746573740161ac02010165ac02000000"
        let bytes = report.withVersion()
        #expect(hexadecimal(bytes) == "0202000000000000010178\(ledger)02")
        #expect(try AlertReport(versioned: bytes[...]) == report)
    }

    @Test("The webhook body has the documented fields")
    func webhook() throws {
        let pending = AlertLedger([record]).pending(for: .webhook, AlertSilences(), now: now)
        let bytes = try #require(pending.first).webhookBody(server: "t") { "T\($0.milliseconds)" }
        let body = try JSONValue(parsing: bytes)
        // The digest is the SHA-256 of 04746573740161ac02.
        #expect(body["id"]?.string == "9f3748d6359a1cc90000000000000002")
        #expect(body["status"]?.string == "firing")
        #expect(body["commonLabels"]?["alertname"]?.string == "test")
        #expect(body["text"]?.string?.hasPrefix("CRITICAL on t: Test alert (a)\ne\n") == true)
    }
}
