import AdminProtocol
import AuditLog
import ClusterService
import Commands
import GatewayCore
import Homeserver
import MatrixModel
import NodeStorage
import Primitives
import Queries

/// Records admin commands, their outcomes and refused attempts in the audit log.
extension AdminCommands {
    /// Returns the audit partition, or the partition that queues its entries in a region that is
    /// cut off. Returns nil if this node of a multi-region cluster reaches no quorum.
    func reachableAuditPartition() throws -> PartitionID? {
        try waiting { [gateway] in await gateway.reading.probeQuorums() }
        return localLocks.isIsolated ? nil : gateway.commands.auditQueue ?? .audit
    }

    /// Runs an action with auditing. The action does not run if its audit entry cannot be written.
    ///
    /// - Parameter isAtomic: Whether the action consists only of replicated commands, which carry
    ///   their audit entries. Any other action gets one audit entry before it starts and another
    ///   with its outcome.
    /// - Parameter partition: The partition that stores or queues those separate entries.
    func audited(
        _ event: AuditEvent,
        isAtomic: Bool,
        in partition: PartitionID = .audit,
        _ body: () throws -> JSONValue
    ) throws -> JSONValue {
        let recordsStart = !isAtomic
        if recordsStart { try record(event.with(.begun), in: partition) }
        let result = AuditScope.recording(event) { Result(catching: body) }
        switch result {
        case .success: if recordsStart { recordOutcome(event, in: partition) }
        case .failure(let error):
            let failure = failure(for: error)
            let failed = event.with(
                failure.isDenial ? .refused : .failed,
                [AuditDetail("code", failure.code)]
            )
            if recordsStart {
                recordOutcome(failed, in: partition)
            } else {
                recordAttempt(failed, in: partition)
            }
        }
        return try result.get()
    }

    func recordRefusal(of event: AuditEvent) { recordAttempt(event.with(.refused), in: .audit) }

    private func record(_ event: AuditEvent, in partition: PartitionID) throws {
        do {
            try waiting { [gateway] in try await gateway.commands.record([event], in: partition) }
        } catch {
            guard partition != .audit else { throw error }
            // Root has used up its share of the region's queue.
            let isRead = CommandRule.all[event.action]?.audit == .read
            try files.auditSpool.add(identifyingSubject(of: event), isRead: isRead)
        }
    }

    /// Adds the ID of the subject's key to an event for the audit spool, which stores no names.
    func identifyingSubject(of event: AuditEvent) -> AuditEvent {
        guard let user = event.subject.flatMap({ UserID($0.raw) }),
            let keyID = try? gateway.reading.keyID(of: user)
        else { return event }
        var event = event
        event.details.append(AuditDetail("subject_key_id", String(keyID)))
        return event
    }

    /// Records an attempt that had no effect. The entry is skipped without a quorum, so that the
    /// caller does not wait for one a second time.
    private func recordAttempt(_ event: AuditEvent, in partition: PartitionID) {
        // A caller without permission must not be able to add many entries with one request.
        var event = event
        event.details.removeAll(where: \.isContinuation)
        event.personal.removeAll(where: \.isContinuation)
        if partition != .audit || !health.lacksQuorum { try? record(event, in: partition) }
    }

    /// Records the outcome of an action, or spools it on disk if the audit log cannot be written.
    private func recordOutcome(_ event: AuditEvent, in partition: PartitionID) {
        do { try record(event, in: partition) } catch { try? files.auditSpool.add(event) }
    }
}
