import AdminProtocol
import AuditLog
import ClusterService
import Commands
import GatewayCore
import Homeserver
import MatrixModel
import NodeStorage
import Primitives

/// Records admin commands, their outcomes and refused attempts in the audit log.
extension AdminCommands {
    /// Runs an action with auditing. The action does not run if its audit entry cannot be written.
    ///
    /// - Parameter isAtomic: Whether the action consists only of replicated commands, which carry
    ///   their audit entries. Any other action gets one audit entry before it starts and another
    ///   with its outcome.
    func audited(
        _ event: AuditEvent,
        isAtomic: Bool,
        _ body: () throws(AdminFailure) -> JSONValue
    ) throws(AdminFailure) -> JSONValue {
        let recordsStart = !isAtomic
        if recordsStart { try record(event.with(.begun)) }
        let result = AuditScope.recording(event) { Result(catching: body) }
        switch result {
        case .success: if recordsStart { recordOutcome(event) }
        case .failure(let failure):
            let failed = event.with(
                failure.isDenial ? .refused : .failed,
                [AuditDetail("code", failure.code)]
            )
            if recordsStart { recordOutcome(failed) } else { recordAttempt(failed) }
        }
        return try result.get()
    }

    func recordRefusal(of event: AuditEvent) { recordAttempt(event.with(.refused)) }

    private func record(_ event: AuditEvent) throws(AdminFailure) {
        try waiting { [gateway] in try await gateway.record(event) }
    }

    /// Records an attempt that had no effect. The entry is skipped without a quorum, so that the
    /// caller does not wait for one a second time.
    private func recordAttempt(_ event: AuditEvent) {
        // A caller without permission must not be able to add many entries with one request.
        var event = event
        event.details.removeAll(where: \.isContinuation)
        event.personal.removeAll(where: \.isContinuation)
        if !health.lacksQuorum { try? record(event) }
    }

    /// Records the outcome of an action, or spools it on disk if the audit log cannot be written.
    private func recordOutcome(_ event: AuditEvent) {
        do { try record(event) } catch { try? files.auditSpool.add(event) }
    }
}
