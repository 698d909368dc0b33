import AdminProtocol
import ClusterService
import Configuration
import GatewayTestSupport
import HTTPService
import Homeserver
import MatrixModel
import MultiRaft
import NodeStorage
import Observability
import PeerLinks
import Platform
import Primitives
import Projections
import Testing

@Suite("Jobs for seeds, reports and upgrades", .timeLimit(.minutes(5)))
struct MembershipJobTests {
    private func seeds(_ ports: [UInt16], own: UInt16) -> (inout Configuration) -> Void {
        { configuration in
            configuration.cluster.seeds = ports.map { "127.0.0.1:\($0)" }
            configuration.cluster.advertiseAddress = "127.0.0.1:\(own)"
            configuration.cluster.joinSecret = Secret("a secret that all seeds share")
        }
    }

    private func startReports(_ test: TestNode, _ server: HTTPServer) async -> [Job] {
        await onThread {
            test.view.reports.start(
                test.view,
                test.commands,
                test.makeMaintenance(),
                test.disk,
                server,
                test.metrics,
                activeUsers: { _ in [UserID(trusted: "@alice:\(TestServer.name)")] }
            )
        }
    }

    @Test("The first seed publishes its address, and is then no longer joining")
    func seedMembership() async throws {
        let port = try await freePort()
        try await TestNode.run(seeds([port], own: port)) { test in
            try await test.withReplicator { media in
                let membership = SeedMembership(test.view, media, test.health, test.logger) {
                    test.configuration
                }
                let jobs = try #require(membership).start()
                #expect(test.health.reasons == [.joining])
                try await test.repeatUntil {
                    try await jobs.succeeds("seed-membership") && test.health.isReady
                }
                let rows = try test.node.view().reader(.control).nodes()
                #expect(rows.map(\.row.description.address) == ["127.0.0.1:\(port)"])
            }
        }
    }

    @Test("Every attempt to reread an invalid seed list fails")
    func invalidSeedList() async throws {
        let port = try await freePort()
        try await TestNode.run(seeds([port], own: port)) { test in
            try await test.withReplicator { media in
                let membership = SeedMembership(test.view, media, test.health, test.logger) {
                    try Configuration.load(file: nil, overrides: [("cluster.unknown", "1")])
                }
                let jobs = try #require(membership).start()
                for _ in 0..<2 {
                    await #expect(throws: ConfigurationErrors.self) {
                        try await jobs.succeeds("seed-list")
                    }
                }
            }
        }
    }

    @Test("A node is not ready while the other seed belongs to another cluster")
    func seedConflict() async throws {
        let port = try await freePort()
        try await TestNode.run(seeds([1, port], own: 1)) { test in
            let monitor = try #require(
                SeedConflictMonitor(test.view.admission, test.health, test.logger)
            )
            let jobs = await onThread { monitor.start() }
            #expect(test.health.isReady)
            try await TestNode.run(seeds([1, port], own: port)) { other in
                _ = try await onThread {
                    try other.view.links.open(name: "other", host: "127.0.0.1", port: port)
                }
                try await jobs.run("seed-conflicts")
                #expect(test.health.reasons == [.seedConflict])
            }
            try await jobs.run("seed-conflicts")
            #expect(test.health.isReady)
        }
    }

    @Test("Reports add up to a usage history, which survives a restart")
    func reports() async throws {
        func messages(at test: TestNode) -> Int64 {
            test.view.history().buckets.reduce(0) { $0 + $1.messages }
        }
        try await withDirectory { directory in
            let configuration = try TestNode.configuration(in: directory)
            try await TestNode.run(with: configuration) { test in
                try await withHTTPServer { server, _ in
                    let jobs = await startReports(test, server)
                    test.metrics.counter(.messagesSent).add(3)
                    #expect(messages(at: test) == 0)
                    try await jobs.run("node-reports")
                    #expect(messages(at: test) == 3)
                    #expect(test.view.history().buckets.map(\.activeUsers).max() == 1)
                    try await jobs.run("usage-history")
                }
            }
            try await TestNode.run(with: configuration) { #expect(messages(at: $0) == 3) }
        }
    }

    @Test("An upgrade is finalized only if there is a recent backup", arguments: [true, false])
    func finalization(hasBackup: Bool) async throws {
        try await withDirectory { directory in
            var configuration = try TestNode.configuration(in: directory)
            configuration.testing.autoFinalizeSeconds = 0
            let levels = BuildInfo.release.levels
            var previous = BuildInfo.release
            previous.levels = levels.lowerBound...levels.lowerBound
            try await TestNode.run(with: configuration, release: previous) { _ in }
            try await TestNode.run(with: configuration) { test in
                #expect(test.node.featureLevel < levels.upperBound)
                let jobs = test.view.upgrades.start(test.view, test.commands) { hasBackup }
                try await withHTTPServer { server, _ in
                    // The finalization waits for a new report.
                    try await startReports(test, server).running {
                        try await jobs.run("upgrade-finalization")
                    }
                }
                #expect((test.node.featureLevel == levels.upperBound) == hasBackup)
            }
        }
    }
}
