import AdminProtocol
import AuditLog
import AuditTrail
import Configuration
import Egress
import GatewayCore
import Homeserver
import Logging
import MultiRaft
import Observability
import Primitives
import Projections
import Platform

/// Sends the record to a syslog receiver, from the node that leads the audit partition. The record itself is the queue,
/// so a receiver may be away for any time, and no act waits for it.
///
/// Syslog acknowledges nothing. A line counts as delivered when its connection has outlived it by a minute; after a
/// break all behind that goes again, and so do as many before it as may have lain unread at a receiver that hung.
///
/// `@unchecked Sendable`: what changes belongs to the timer's queue.
final class SyslogShipper: @unchecked Sendable {
    private static let settleMilliseconds = UInt64(3 * TLSOutlet.patienceSeconds * 1_000)
    private static let linesRepeated: UInt64 = 1_000
    private static let retryMilliseconds: UInt64 = 3_000

    private struct Connection {
        let outlet: TLSOutlet
        var next: UInt64
        var delivered: UInt64
        var checkpoint: Checkpoint?
        /// How far it had come, and when that counts.
        var settling: (lines: UInt64, at: MonotonicTime) = (0, .zero)
    }

    private let settings: TLSOutlet.Settings
    private let node: RocksNode
    private let gateway: Gateway
    private let leads: @Sendable () -> Bool
    private let logger: Logger
    private let timer = EverySecond("wbl-syslog")
    private var connection: Connection?
    private var nextTry = MonotonicTime.zero

    private var receiver: String { "\(settings.host):\(settings.port)" }
    private var deliveredMemo: String { "syslog/\(receiver)" }
    /// So that every node can say it.
    private var troubleMemo: String { "syslog trouble/\(receiver)" }

    init?(
        _ audit: Configuration.Audit,
        _ node: RocksNode,
        _ gateway: Gateway,
        leads: @escaping @Sendable () -> Bool,
        _ logger: Logger
    ) {
        guard let host = audit.syslogHost else { return nil }
        var settings = TLSOutlet.Settings(host: host, port: audit.syslogPort)
        settings.authorityFile = audit.syslogAuthorityFile
        settings.identityFile = audit.syslogIdentityFile
        self.settings = settings
        self.node = node
        self.gateway = gateway
        self.leads = leads
        self.logger = logger
    }

    func start() { timer.start { [self] in everySecond() } }
    func stop() { timer.stop() }

    func status() throws -> AdminValue {
        [
            "receiver": .string(receiver), "last_delivered_entry": .integer(Int64(try delivered())),
            "error": try memo(troubleMemo).map { .string($0) } ?? .null,
        ]
    }

    private func delivered() throws -> UInt64 {
        try memo(deliveredMemo).flatMap { UInt64($0) } ?? 0
    }

    private func memo(_ name: String) throws -> String? {
        // Its files may be closed by the time that a receiver answers.
        guard !timer.isStopped else { throw NodeError.stopped }
        return try node.view().reader(.audit).auditMemo(name)
    }

    private func set(_ name: String, _ text: String) throws {
        _ = try gateway.waiting { [gateway] in
            try await gateway.perform(.setAuditMemo(SetAuditMemo(name, text)), in: .audit)
        }
    }

    private func everySecond() {
        let known = connection
        connection = nil
        guard leads(), MonotonicTime.now >= nextTry else { return }
        do {
            var open = try known ?? connect()
            try send(on: &open)
            connection = open
            // Who does not like this side's certificate says so only after the handshake.
            guard known != nil, try memo(troubleMemo) != nil else { return }
            try set(troubleMemo, "")
            logger.record(.notice, "syslog forwarding resumed")
        } catch {
            nextTry = MonotonicTime.now.adding(milliseconds: Self.retryMilliseconds)
            try? complain(of: error)
        }
    }

    private func complain(of error: any Error) throws {
        guard try memo(troubleMemo) == nil else { return }
        try set(troubleMemo, "failing since \(utc(WallTime.now)): \(error)")
        logger.record(
            .error,
            "syslog forwarding failed; retrying",
            [.code: "E-AUDIT-SYSLOG", .reason: LogValue("\(error)")]
        )
    }

    private func connect() throws -> Connection {
        let (outlet, delivered) = (try TLSOutlet(settings), try delivered())
        let first = delivered - min(delivered, Self.linesRepeated)
        return Connection(outlet: outlet, next: first, delivered: delivered)
    }

    private func send(on connection: inout Connection) throws {
        let format = SyslogFormat(host: node.serverName)
        let size = try node.view().reader(.audit).auditTree().size
        let checkpoint = try node.view().reader(.audit).auditCheckpoint()
        if connection.next < size {
            // A key that has not come yet would pass for one that is gone.
            try gateway.waiting { [node] in try await node.readBarrier([.keys]) }
        }
        while connection.next < size, !timer.isStopped {
            let end = Tiles.range(around: connection.next, in: size).upperBound
            let lines = try node.shownLines(connection.next..<end)
            try connection.outlet.send(lines.flatMap { format.frame($0) })
            connection.next = end
            try settle(&connection)
        }
        let news = checkpoint == connection.checkpoint ? nil : checkpoint
        try connection.outlet.send(news.map { format.frame($0, at: WallTime.now) } ?? [])
        connection.checkpoint = checkpoint
        try settle(&connection)
    }

    private func settle(_ connection: inout Connection) throws {
        let now = MonotonicTime.now
        guard now >= connection.settling.at else { return }
        if connection.settling.lines > connection.delivered {
            try set(deliveredMemo, String(connection.settling.lines))
            connection.delivered = connection.settling.lines
        }
        connection.settling = (connection.next, now.adding(milliseconds: Self.settleMilliseconds))
    }
}
