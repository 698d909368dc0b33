package import AdminProtocol
package import AuditLog
package import Configuration
package import GatewayCore
package import Homeserver
package import Logging
import MatrixModel
import MultiRaft
import Observability
import Partitions
import Primitives
import Projections
import Platform

/// What the record needs done beside acts. Each node tells of its start and its settings, of failed logins, and of what
/// could not be told at its time. The audit partition's leader signs checkpoints, and has old months' keys destroyed.
///
/// `@unchecked Sendable`: what changes belongs to the timer's queue from `start` on.
package final class AuditKeeper: @unchecked Sendable {
    package static let signing = Command.Action.signCheckpoint(
        SignCheckpoint(seed: ServerSecret.signingSeed.rawValue)
    )
    private static let checkpointMilliseconds: UInt64 = 60_000

    package let key: CheckpointKey
    private let node: RocksNode
    private let gateway: Gateway
    private let configuration: Configuration
    private let syslog: SyslogShipper?
    private let leads: @Sendable () -> Bool
    private let logger: Logger
    private let timer = EverySecond("wbl-audit")
    private var hasToldOfStart = false
    private var nextCheckpoint = MonotonicTime.zero
    private var isFailing = false

    package init(
        _ node: RocksNode,
        _ gateway: Gateway,
        _ configuration: Configuration,
        _ upkeep: Upkeep,
        _ logger: Logger
    ) {
        self.node = node
        self.gateway = gateway
        self.configuration = configuration
        self.logger = logger
        key = CheckpointSigner(of: node.serverName, seed: node.serverSecret(.signingSeed)).key
        leads = { upkeep.partitions.contains { $0.partition == .audit && $0.isLeader } }
        syslog = SyslogShipper(configuration.audit, node, gateway, leads: leads, logger)
    }

    /// Before anybody is served. Where the record takes nothing, the node serves all the same, and tells later.
    package func start() {
        tend()
        timer.start { [self] in tend() }
        syslog?.start()
    }

    package func stop() {
        syslog?.stop()
        timer.stop { [gateway] in
            try? gateway.waiting { try await gateway.reportFailedLogins(all: true) }
        }
    }

    package func status() throws -> AdminValue {
        let rows = node.view().reader(.audit)
        return [
            "entries": .integer(Int64(try rows.auditTree().size)),
            "last_signed_entry": .integer(Int64(try rows.auditCheckpoint()?.size ?? 0)),
            "verification_key": .string(key.description),
            "syslog": try syslog?.status() ?? .null,
        ]
    }

    private func tend() {
        do {
            try DeferredActs(in: configuration.data.directory).drain(record)
            if !hasToldOfStart { try tellOfStart() }
            guard !timer.isStopped else { return }
            let leads = leads()
            let isWaitedFor = try leads && node.view().reader(.audit).hasWaitingFailures()
            if leads, MonotonicTime.now >= nextCheckpoint {
                try forgetOldMonths()
                try perform(Self.signing)
                nextCheckpoint = MonotonicTime.now.adding(milliseconds: Self.checkpointMilliseconds)
            }
            // Last, for a disk that is nearly full takes none of it.
            try gateway.waiting { [gateway] in try await gateway.reportFailedLogins() }
            if isWaitedFor { try perform(.countFailures(CountFailures([]))) }
            isFailing = false
        } catch {
            defer { isFailing = true }
            guard !isFailing, !timer.isStopped else { return }
            logger.record(
                .warning,
                "cannot write audit entries; retrying",
                [.code: "E-AUDIT-UNAVAILABLE", .reason: LogValue("\(error)")]
            )
        }
    }

    private func record(_ acts: [AuditAct]) throws {
        try gateway.waiting { [gateway] in try await gateway.record(acts) }
    }

    private func perform(_ action: Command.Action, in partition: PartitionID = .audit) throws {
        _ = try gateway.waiting { [gateway] in try await gateway.perform(action, in: partition) }
    }

    /// With a line for each setting that is not as at this node's last start, or as by default.
    private func tellOfStart() throws {
        let name = "settings/\(node.number)"
        let usual = Configuration().recorded
        let now = configuration.recorded.filter { usual[$0.key] != $0.value }
        var before: [ByteString: String] = [:]
        let memo = try node.view().reader(.audit).auditMemo(name)
        for one in try AdminValue(parsing: memo ?? "{}").object ?? [] {
            before[ByteString(one.name)] = one.value.string
        }
        let changed = Set(now.keys).union(before.keys.map(\.raw)).filter {
            now[$0] != before[ByteString($0)]
        }
        let changes = changed.sorted().map { setting in
            let unset = usual[setting] ?? "null"
            let change = AuditDetail.change(
                from: before[ByteString(setting)] ?? unset,
                to: now[setting] ?? unset
            )
            return AuditAct("config.change", details: [AuditDetail("setting", setting)] + change)
        }
        let start = AuditAct("node.start", details: [AuditDetail("version", BuildInfo.version)])
        try record([start.with(.begun)] + changes)
        if !changes.isEmpty {
            let text = AdminValue.object(now.map { .init($0.key, .string($0.value)) }).json()
            try perform(.setAuditMemo(SetAuditMemo(name, text)))
        }
        try record([start])
        hasToldOfStart = true
    }

    private func forgetOldMonths() throws {
        let (now, days) = (gateway.time, UInt64(configuration.audit.keepNamesDays))
        let expired = try node.view().reader(.audit).monthKeys()
            .flatMap { $0.expired(at: now, namesDays: days) }.filter { node.liveKey($0) != nil }
        guard !expired.isEmpty else { return }
        try AuditScope.recording(AuditAct("audit.expire")) {
            try perform(.destroyKeys(DestroyKeys(expired)), in: .keys)
        }
    }
}

extension Gateway {
    /// For who cannot wait, and tries again by itself: one entry of the control plane with the act's line.
    func submit(
        _ action: Command.Action,
        as act: AuditAct,
        _ done: @escaping @Sendable (CommandOutcome) -> Void
    ) {
        run(act.action) { [self] in
            guard let draft = try? await draft(of: act) else {
                return done(.unavailable("Cannot write the audit entry"))
            }
            let command = Command(
                id: node.mintCommandID(),
                answerLifetime: Command.mintedLifetime,
                action: .audited(Audited(action, draft))
            )
            node.submit(command, .control, done)
        }
    }
}
