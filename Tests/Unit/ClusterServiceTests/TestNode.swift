import Accounts
import AuditLog
import AuditService
import AuditTrail
import Blobs
import ChangeFeeds
import ClusterService
import Commands
import Configuration
import Encryption
import Foundation
import GatewayCore
import GatewayTestSupport
import HTTPService
import Homeserver
import KeyFiles
import Logging
import MatrixModel
import Media
import MultiRaft
import NodeStorage
import NodeTestSupport
import Observability
import Partitions
import PeerCatalogue
import Platform
import Primitives
import Projections
import Queries
import RocksKeyValue
import Testing

/// An in-process node with a data directory, peer links and a gateway, which runs no jobs by itself.
final class TestNode: Sendable {
    let configuration: Configuration
    let files: NodeFiles
    let feed: ChangeFeed
    let view: ClusterView
    let gateway: Gateway
    let disk: DiskReserve
    let health = Health()
    let metrics = Metrics()
    let log = CapturedLog()
    private let accounts: AccountService
    private let internalErrors = Shared<[String]>([])

    var node: RocksNode { view.node }
    var commands: CommandClient { gateway.commands }
    var logger: Logger { log.logger }

    /// Runs `body` with a node in a new directory.
    static func run(
        _ adjust: (inout Configuration) -> Void = { _ in },
        _ body: (TestNode) async throws -> Void
    ) async throws {
        try await withDirectory { directory in
            var configuration = try configuration(in: directory)
            adjust(&configuration)
            try await run(with: configuration, body)
        }
    }

    /// Runs `body` with a node whose data remains afterwards.
    ///
    /// - Parameter clockLag: The milliseconds by which the timestamps of log entries are too early.
    static func run(
        with configuration: Configuration,
        release: Release = BuildInfo.release,
        clockLag: UInt64 = 0,
        _ body: (TestNode) async throws -> Void
    ) async throws {
        let test = try await onThread { try TestNode(configuration, release, clockLag) }
        let outcome: Result<Void, any Error>
        do { outcome = .success(try await body(test)) } catch { outcome = .failure(error) }
        #expect(test.internalErrors.withLock { $0 } == [])
        try await onThread { try test.stop() }
        try outcome.get()
    }

    /// Creates a root key in `directory`, and returns the settings of a small node there.
    static func configuration(in directory: String) throws -> Configuration {
        var configuration = Configuration()
        configuration.server.name = TestServer.name
        configuration.data.directory = directory + "/data"
        configuration.keys.path = directory + "/root.key"
        configuration.partitions.count = 4
        configuration.storage.reserveLowBytes = 0
        configuration.storage.reserveCriticalBytes = 0
        configuration.passwords.passes = 1
        configuration.passwords.memoryBytes = 64 << 10
        try RootKeySource.createFile(at: configuration.keys.path)
        return configuration
    }

    private init(_ configuration: Configuration, _ release: Release, _ clockLag: UInt64) throws {
        let (pool, logger) = (WorkerPool(threads: 3), log.logger)
        let feed = ChangeFeed { pool.submit(all: $0) }
        // A process can lock a directory only once.
        if !NodeFiles.hasLog(configuration.data.directory) {
            try NodeFiles.claim(configuration, StoreMode(), initialises: true)
        }
        let files = try NodeFiles(
            configuration,
            for: .serving,
            infoLog: { _, _ in },
            backgroundError: { Issue.record($0) }
        )
        let links = try ClusterLinks(files, configuration, logger, services: PeerCatalogue.services)
        var settings = NodeSettings(
            serverName: configuration.server.name,
            partitions: configuration.partitions.count
        )
        settings.release = release
        links.fill(&settings)
        let node = RocksNode(
            settings: settings,
            log: files.log,
            state: files.state,
            ring: files.clusterRing.ring,
            entropy: Entropy.bytes,
            time: NodeTime(
                monotonic: { .now },
                wall: { WallTime.now.subtracting(milliseconds: clockLag) }
            ),
            writeWatermark: { try files.watermark.save($0) },
            delegate: TestNodeDelegate(
                publish: { applied in
                    for one in applied {
                        feed.publish(one.changes, partition: one.partition, applied: one.applied)
                    }
                }
            ),
            failed: { Issue.record($0) }
        )
        let admission = NodeAdmission(links, SplitBrainMonitor(), configuration)
        view = ClusterView(
            node: node,
            admission: admission,
            reports: try NodeReports(links, configuration, logger),
            upgrades: UpgradeCoordinator(configuration, logger),
            auditMonitor: AuditDivergenceMonitor(links)
        )
        try links.connect(node, joins: admission)
        _ = try node.start(
            watermark: files.watermark.found,
            willBegin: { try files.watermark.begin($0) },
            progress: { _ in }
        )
        for partition in node.map.groups {
            feed.publish([], partition: partition, applied: node.applied(partition))
        }
        let reading = ReadSettings(
            serverName: TestServer.name,
            timelineNumber: node.timeline.number
        )
        let gateway = Gateway(
            settings: GatewaySettings(configuration, isBench: true),
            node: GatewayNode(node),
            pool: pool,
            reading: ReadService(node, settings: reading, feed: feed, presence: nil),
            report: { [internalErrors] error, template in
                internalErrors.withLock { $0.append("\(template): \(error)") }
            }
        )
        admission.recorder.withLock { $0 = gateway.commands }
        self.configuration = configuration
        self.files = files
        self.feed = feed
        self.gateway = gateway
        accounts = AccountService(gateway)
        disk = DiskReserve(configuration)
        health.remove(.replaying)
    }

    private func stop() throws {
        view.links.stop()
        node.stop()
        gateway.stop(accounts.stop)
        try files.close()
    }

    @discardableResult
    func createUser(_ name: String) async throws -> UserID {
        try await AccountAdministration(accounts).create(name, passwordHash: "")
    }

    /// Returns the actions of all audit entries.
    func auditActions() throws -> [String] {
        let size = try node.view().reader(.audit).auditTree().size
        return try node.decryptedAuditEntries(0..<size).map(\.entry.action)
    }

    /// Repeats `step` until it returns true. This is for jobs that start work in the background, and
    /// see its result only in a later run. A round trip through the scheduler separates the steps.
    func repeatUntil(
        sourceLocation: SourceLocation = #_sourceLocation,
        _ step: () async throws -> Bool
    ) async throws {
        let deadline = MonotonicTime.now.adding(milliseconds: 120_000)
        while try await !step() {
            try #require(MonotonicTime.now < deadline, sourceLocation: sourceLocation)
            try await node.readBarrier(node.map.groups)
        }
    }

    /// Runs `body` with a replicator of uploaded files.
    ///
    /// - Parameter peers: Nodes that count as reachable, but never respond.
    func withReplicator(
        peers: [NodeID] = [],
        _ body: (BlobReplicator) async throws -> Void
    ) async throws {
        let directory = try BlobDirectory(files.directory + "/media")
        let thumbnails = Thumbnailer(
            in: try BlobDirectory(files.directory + "/thumbnails"),
            under: SecretKey(drawnBy: randomBytes)
        )
        let replicator = BlobReplicator(
            node,
            directory,
            BlobExchange(of: node.number, directory, others: { peers }, send: { _, _ in }),
            others: { peers.map { ($0, true) } },
            broadcast: { _ in },
            thumbnails,
            disk,
            configuration.media,
            logger
        )
        defer {
            replicator.stop()
            thumbnails.stop()
        }
        try await body(replicator)
    }

    /// Returns the maintenance of this node, or of another node that borrows its directory and log.
    func makeMaintenance(of other: RocksNode? = nil) -> NodeMaintenance {
        NodeMaintenance(
            node: other ?? node,
            feed: feed,
            health: health,
            rotation: KeyRotation(configuration, files, node, logger),
            seal: files.keyRings.seal,
            clockCheckSeconds: 1,
            logger: logger
        )
    }
}

/// A log destination that keeps its lines.
struct CapturedLog: LogDestination {
    private let lines = Shared<[String]>([])

    var handler: StructuredLogHandler {
        StructuredLogHandler(
            label: "test",
            format: .text,
            threshold: LogThreshold(.info),
            sink: self
        )
    }
    var logger: Logger { Logger(label: "test") { _ in handler } }

    func write(line: String, level: Logger.Level) { lines.withLock { $0.append(line) } }

    /// Returns the number of lines that contain `text`.
    func count(of text: String) -> Int { lines.withLock { $0 }.count { $0.contains(text) } }
}

/// Runs `body` with the path of a new empty directory, and then deletes the directory.
func withDirectory(_ body: (String) async throws -> Void) async throws {
    let path = NSTemporaryDirectory() + "/jobs-\(UUID().uuidString)"
    try NodeFiles.createDirectory(path)
    defer { try? removeTree(path) }
    try await body(path)
}

/// Runs `body` with an HTTP server and the server's port.
func withHTTPServer(
    tls: TLSSettings? = nil,
    router: Router<HTTPRoute> = Router(),
    accessLog: (@Sendable (AccessRecord) -> Void)? = nil,
    _ body: (HTTPServer, Int) async throws -> Void
) async throws {
    let server = try HTTPServer(
        listeners: [HTTPListener(host: "127.0.0.1", port: 0)],
        tls: tls,
        router: router,
        accessLog: accessLog,
        logger: CapturedLog().logger
    )
    let port = try await server.start()[0].port
    let outcome: Result<Void, any Error>
    do { outcome = .success(try await body(server, port)) } catch { outcome = .failure(error) }
    await server.stop(withinMilliseconds: 0)
    try outcome.get()
}

/// Returns a port that was free a moment ago.
func freePort() async throws -> UInt16 {
    var free = 0
    try await withHTTPServer { _, port in free = port }
    return UInt16(free)
}
