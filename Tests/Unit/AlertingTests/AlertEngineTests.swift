import Alerting
import Homeserver
import Primitives
import Testing

/// Tests when alerts fire and resolve, and that a cluster notifies once.
@Suite("Alert engine")
struct AlertEngineTests {
    @Test("An alert fires once after its hold time and resolves once after half that time")
    func lifeCycle() {
        var cluster = AlertCluster()
        cluster.raise(.nodeDown)
        cluster.run(60)
        #expect(cluster.stages() == [])
        cluster.run(1)
        #expect(cluster.stages() == [.critical])
        cluster.run(200)
        cluster.repair()
        cluster.run(30)
        #expect(cluster.stages() == [.critical])
        cluster.run(100)
        #expect(cluster.stages() == [.critical, .resolved])
        #expect(cluster.stages(.room) == [.critical, .resolved])
        #expect(Set(cluster.engines.values.map(\.ledger)).count == 1)
    }

    @Test("Short outages do not add up, and a short recovery does not resolve an alert")
    func flapping() {
        var cluster = AlertCluster()
        for seconds in [50, 50, 70, 70, 70] {
            cluster.raise(.nodeDown)
            cluster.run(seconds)
            #expect(cluster.stages() == (seconds < 60 ? [] : [.critical]))
            cluster.repair()
            cluster.run(20)
        }
    }

    @Test("After a cold start, a missing quorum fires only after five minutes")
    func coldStart() {
        var cluster = AlertCluster(after: 0)
        cluster.raise(.quorumLost)
        cluster.run(299)
        #expect(cluster.stages() == [])
        cluster.run(3)
        #expect(cluster.stages() == [.critical])
    }

    @Test("An alert that becomes critical is notified again, but only once")
    func escalation() {
        var cluster = AlertCluster()
        for isCritical in [false, true, false, true] {
            cluster.raise(.diskFilling, isCritical: isCritical)
            cluster.run(70)
        }
        #expect(cluster.stages() == [.warning, .critical])
    }

    @Test("An alert that cannot be checked does not resolve")
    func unknown() {
        var cluster = AlertCluster()
        cluster.raise(.drillFailed)
        cluster.run(1)
        cluster.observation = AlertObservation()
        cluster.run(100)
        cluster.repair()
        cluster.observation.skip(.drillFailed, "x")
        cluster.run(100)
        #expect(cluster.stages() == [.critical])
    }

    @Test("The successor of a failed notifying node resolves its alert and keeps the role")
    func failover() {
        var cluster = AlertCluster()
        cluster.raise(.drillFailed)
        cluster.run(1)
        #expect(cluster.notifiers == [1])
        let stored = cluster.kill(1)
        cluster.run(100)
        cluster.repair()
        cluster.run(100)
        cluster.start(1, with: stored)
        cluster.run(100)
        #expect(cluster.notifiers == [2])
        #expect(cluster.stages() == [.critical, .resolved])
        #expect(cluster.engines[1]?.ledger.firing == [])
    }

    @Test("A restart of all nodes repeats no notification")
    func restart() {
        var cluster = AlertCluster()
        cluster.raise(.auditDivergence)
        cluster.run(1)
        for node in UInt32(1)...3 { cluster.start(node, with: cluster.kill(node)) }
        // The nodes need some time to find the problem again.
        cluster.repair()
        cluster.run(50)
        cluster.raise(.auditDivergence)
        cluster.run(100)
        #expect(cluster.stages() == [.critical])
    }

    @Test("A partition has a notifying node on each side, but a single broken link has only one")
    func partitions() {
        var cluster = AlertCluster()
        cluster.cuts = [[1, 2]]
        cluster.run(30)
        #expect(cluster.notifiers == [1])
        cluster.cuts = [[1, 2], [1, 3]]
        cluster.run(30)
        #expect(cluster.notifiers == [1, 2])
        cluster.cuts = []
        cluster.run(2)
        #expect(cluster.notifiers == [1])
    }

    @Test("A silence delays the start of an alert, hides a whole alert, and never hides its end")
    func silences() {
        var cluster = AlertCluster()
        let end = cluster.wall.adding(milliseconds: 100_000)
        cluster.silences = AlertSilences([AlertKey(.drillFailed): end])
        cluster.raise(.drillFailed, "short")
        cluster.run(5)
        cluster.repair()
        cluster.raise(.drillFailed, "long")
        cluster.run(90)
        #expect(cluster.stages() == [])
        cluster.run(10)
        #expect(cluster.delivered[.webhook]?.map(\.record.key.target) == ["long"])
        cluster.silences = AlertSilences([AlertKey(.drillFailed, "long"): .distantFuture])
        cluster.repair()
        cluster.run(40)
        #expect(cluster.stages() == [.critical, .resolved])
    }

    @Test("A failing channel delays no other, backs off, and later receives everything in order")
    func retries() {
        var cluster = AlertCluster()
        cluster.failingChannels = [.room]
        for _ in 0..<2 {
            cluster.raise(.drillFailed)
            cluster.run(100)
            cluster.repair()
            cluster.run(100)
        }
        #expect(cluster.stages() == [.critical, .resolved, .critical, .resolved])
        #expect((10...14).contains(cluster.failedAttempts))
        #expect(cluster.engines[3]?.error(of: .room) == "refused")
        cluster.failingChannels = []
        cluster.run(60)
        #expect(cluster.delivered[.room]?.map(\.id) == cluster.delivered[.webhook]?.map(\.id))
        #expect(Set(cluster.delivered[.room]?.map(\.id) ?? []).count == 4)
    }

    @Test(
        "Delivery stops a day after an alert has resolved, and its record is deleted after a week"
    )
    func expiry() {
        var cluster = AlertCluster()
        cluster.failingChannels = [.webhook]
        cluster.raise(.drillFailed)
        cluster.run(1)
        cluster.repair()
        cluster.run(40)
        cluster.failingChannels = []
        cluster.skip(seconds: 86_400)
        cluster.run(5)
        #expect(cluster.stages() == [])
        #expect(cluster.engines[1]?.ledger.records.count == 1)
        cluster.skip(seconds: 6 * 86_400)
        cluster.run(5)
        #expect(cluster.engines.values.allSatisfy { $0.ledger.records.isEmpty })
    }
}
