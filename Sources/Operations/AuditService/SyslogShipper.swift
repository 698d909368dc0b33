import AdminProtocol
import AuditLog
import AuditTrail
import Commands
import Configuration
import Egress
import Homeserver
import Logging
import MultiRaft
import NodeStorage
import Observability
import Platform
import Primitives
import Projections

/// A forwarder that sends the audit log to a syslog receiver from the leader of the audit
/// partition. The audit log itself is the queue, so the receiver can be down indefinitely without
/// delaying any action.
///
/// Syslog has no acknowledgements. An entry counts as delivered once its connection has stayed open
/// for another minute. After a reconnection, all later entries are sent again, as are enough
/// earlier ones to cover those that a hung receiver may not have read.
///
/// `@unchecked Sendable`: mutable state is accessed only on the job's queue.
final class SyslogShipper: @unchecked Sendable {
    private static let settleMilliseconds = UInt64(3 * TLSSender.timeoutSeconds * 1_000)
    private static let entriesResent: UInt64 = 1_000
    private static let retryInterval = Duration.seconds(3)

    private struct Connection {
        let outlet: TLSSender
        var next: UInt64
        var delivered: UInt64
        var checkpoint: Checkpoint?
        /// The number of entries sent, and the time at which they count as delivered.
        var settling: (lines: UInt64, at: MonotonicTime) = (0, .zero)
    }

    private let settings: TLSSender.Settings
    private let node: RocksNode
    private let commands: CommandClient
    private let leads: @Sendable () -> Bool
    private let logger: Logger
    private var connection: Connection?

    private var receiver: String { "\(settings.host):\(settings.port)" }
    private var deliveredMetadataName: String { "syslog/\(receiver)" }
    /// The error is stored in the audit partition so that every node can report it.
    private var errorMetadataName: String { "syslog trouble/\(receiver)" }

    init?(
        _ audit: Configuration.Audit,
        _ node: RocksNode,
        _ commands: CommandClient,
        leads: @escaping @Sendable () -> Bool,
        _ logger: Logger
    ) {
        guard let host = audit.syslogHost else { return nil }
        var settings = TLSSender.Settings(host: host, port: audit.syslogPort)
        settings.authorityFile = audit.syslogAuthorityFile
        settings.identityFile = audit.syslogIdentityFile
        self.settings = settings
        self.node = node
        self.commands = commands
        self.leads = leads
        self.logger = logger
    }

    /// The job that sends new entries while this node leads the audit partition.
    var job: Job {
        let leadsOrDisconnects: @Sendable () -> Bool = { [self] in
            if leads() { return true }
            connection = nil
            return false
        }
        return Job("audit-syslog", every: .seconds(1), on: .leader(leadsOrDisconnects), work: ship)
    }

    func status() throws -> SyslogStatus {
        SyslogStatus(
            receiver: receiver,
            lastDeliveredEntry: Int64(try delivered()),
            error: try metadata(errorMetadataName)
        )
    }

    func checkReceiver() throws { try TLSSender(settings).awaitHandshake() }

    func delivered() throws -> UInt64 {
        try metadata(deliveredMetadataName).flatMap { UInt64($0) } ?? 0
    }

    private func metadata(_ name: String) throws -> String? {
        try node.view().reader(.audit).auditMetadata(name)
    }

    private func set(_ name: String, _ text: String) throws {
        _ = try commands.waiting { [commands] in
            try await commands.perform(.setAuditMetadata(SetAuditMetadata(name, text)), in: .audit)
        }
    }

    private func ship(_ run: JobRun) {
        let known = connection
        connection = nil
        do {
            var open = try known ?? connect(run)
            try send(on: &open, run)
            connection = open
            guard !run.isCancelled, try metadata(errorMetadataName) != nil else { return }
            // A receiver that rejects the client certificate reports this only after the handshake.
            guard known != nil else { return run.failWithoutLogging() }
            try set(errorMetadataName, "")
            logger.log(.notice, "syslog forwarding resumed")
        } catch {
            run.failWithoutLogging()
            run.runAgain(after: Self.retryInterval)
            run.attempt { try reportFailure(of: error) }
        }
    }

    private func reportFailure(of error: any Error) throws {
        guard try metadata(errorMetadataName) == nil else { return }
        try set(errorMetadataName, "failing since \(utc(WallTime.now)): \(error)")
        logger.log(
            .error,
            "syslog forwarding failed; retrying",
            [.code: LogValue(.auditSyslog), .reason: LogValue("\(error)")]
        )
    }

    private func connect(_ run: JobRun) throws -> Connection {
        let outlet = try TLSSender(settings)
        // The node's files may have been closed by the time the receiver responds.
        guard !run.isCancelled else { throw NodeError.stopped }
        let delivered = try delivered()
        let expired = try node.view().reader(.audit).expiredAuditCount()
        let first = max(expired, delivered - min(delivered, Self.entriesResent))
        return Connection(outlet: outlet, next: first, delivered: delivered)
    }

    private func send(on connection: inout Connection, _ run: JobRun) throws {
        let format = SyslogFormat(host: node.serverName)
        let size = try node.view().reader(.audit).auditTree().size
        let checkpoint = try node.view().reader(.audit).auditCheckpoint()
        if connection.next < size {
            // Without the barrier, a key that has not been replicated yet would appear to be
            // destroyed.
            try commands.waiting { [node] in try await node.readBarrier([.keys]) }
        }
        while connection.next < size, !run.isCancelled {
            let end = Tiles.range(around: connection.next, in: size).upperBound
            let lines = try node.decryptedAuditEntries(connection.next..<end)
            try connection.outlet.send(lines.flatMap { format.frame($0) })
            connection.next = end
            try settle(&connection)
        }
        let newCheckpoint = checkpoint == connection.checkpoint ? nil : checkpoint
        try connection.outlet.send(newCheckpoint.map { format.frame($0, at: WallTime.now) } ?? [])
        connection.checkpoint = checkpoint
        try settle(&connection)
    }

    private func settle(_ connection: inout Connection) throws {
        let now = MonotonicTime.now
        guard now >= connection.settling.at else { return }
        if connection.settling.lines > connection.delivered {
            try set(deliveredMetadataName, String(connection.settling.lines))
            connection.delivered = connection.settling.lines
        }
        connection.settling = (connection.next, now.adding(milliseconds: Self.settleMilliseconds))
    }
}
