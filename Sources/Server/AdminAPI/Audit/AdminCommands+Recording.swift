import AdminProtocol
import AuditLog
import GatewayCore
import Homeserver
import MatrixModel
import NodeRuntime
import Primitives

extension AuditAct {
    /// Whether all that it does is commands, each of which is one entry with its line.
    fileprivate var isAllCommands: Bool {
        let nouns: [Substring] = ["user", "role", "approval", "access", "report", "media"]
        return nouns.contains(noun) && action != "user.invite"
    }
}

extension AdminCommands {
    /// Does an act, or nothing where its line cannot be written. What is more than commands has a line before it, and
    /// one with its outcome.
    func recording(
        _ act: AuditAct,
        onlyReads: Bool,
        _ body: () throws(AdminFailure) -> AdminValue
    ) throws(AdminFailure) -> AdminValue {
        let isAnnounced = onlyReads || !act.isAllCommands
        if isAnnounced { try record(act.with(.begun)) }
        let result = AuditScope.recording(act) { Result(catching: body) }
        switch result {
        case .success: if isAnnounced { recordOutcome(act) }
        case .failure(let failure):
            let failed = act.with(
                failure.isDenial ? .refused : .failed,
                [AuditDetail("code", failure.code)]
            )
            if isAnnounced { recordOutcome(failed) } else { recordAttempt(failed) }
        }
        return try result.get()
    }

    func recordRefusal(of act: AuditAct) { recordAttempt(act.with(.refused)) }

    private func record(_ act: AuditAct) throws(AdminFailure) {
        try waiting { [gateway] in try await gateway.record(act) }
    }

    /// Nothing came of it, with or without a line: nobody waits once more for a majority.
    private func recordAttempt(_ act: AuditAct) {
        if !health.reasons.contains(.noQuorum) { try? record(act) }
    }

    private func recordOutcome(_ act: AuditAct) {
        do { try record(act) } catch { try? DeferredActs(in: files.directory).add(act) }
    }
}
