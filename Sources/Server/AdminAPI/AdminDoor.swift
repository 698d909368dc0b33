import Accounts
package import AdminProtocol
package import BackupService
package import Configuration
import GatewayCore
import Homeserver
package import NodeRuntime

/// The one way in for every command of `warbler`, from this machine or from another. It answers from the node's first
/// moment on; what needs the partitions waits for them.
package struct AdminDoor: Sendable {
    let configuration: Configuration
    let health: Health
    let view: Shared<ClusterView?>
    let recovery: Shared<ClusterRecovery?>
    let commands: Shared<AdminCommands?>

    package init(
        configuration: Configuration,
        health: Health,
        view: Shared<ClusterView?>,
        recovery: Shared<ClusterRecovery?>,
        commands: Shared<AdminCommands?>
    ) {
        self.configuration = configuration
        self.health = health
        self.view = view
        self.recovery = recovery
        self.commands = commands
    }

    package func answer(
        _ request: AdminRequest,
        _ progress: (AdminValue) -> Void
    ) throws(AdminFailure) -> AdminValue {
        guard let caller = request.caller else {
            throw .denied("The request is not authenticated.")
        }
        let rule = try CommandRule(of: request)
        // Asked once: what is not recorded since the node is starting must not run since it has started.
        let ready = commands.withLock { $0 }
        let permit = try permit(request, rule, ready)
        func work() throws(AdminFailure) -> AdminValue { try run(request, ready, progress) }
        guard rule.effect != .looks else { return try work() }
        var act = act(of: request, as: permit.role)
        // Also who is one no more afterwards.
        let owners = ready?.gateway.owners ?? []
        let value: AdminValue
        // Nobody gets this far from a desk without a majority.
        if rule.effect == .repairs, request.person == nil {
            value = try DeferredActs(in: configuration.data.directory).recording(act, work)
        } else {
            guard let ready else { throw notReady }
            if permit.waits { act.action = "approval.request" }
            value = try ready.recording(act, onlyReads: rule.effect == .reads) {
                () throws(AdminFailure) in
                if permit.waits { return try ready.askForApproval(request, rule) }
                try ready.patronize(request, rule)
                return try work()
            }
        }
        if case .machine(let user) = caller, rule.effect != .reads {
            ready?.accountService.tell(owners, of: request.command, by: user)
        }
        return value
    }

    /// Nothing is read for the local socket: it has to work without a majority.
    private func permit(
        _ request: AdminRequest,
        _ rule: CommandRule,
        _ ready: AdminCommands?
    ) throws(AdminFailure) -> Permit {
        guard let person = request.person else {
            let verdict = Access.decide(.machine, rule.action)
            guard verdict.answer == .yes else { throw .denied(verdict.reason) }
            return Permit(role: .owner, waits: false)
        }
        guard let ready else { throw notReady }
        do throws(AdminFailure) {
            return try ready.permit(request, rule)
        } catch {
            if error.isDenial {
                ready.recordRefusal(of: act(of: request, as: ready.gateway.role(of: person)))
            }
            throw error
        }
    }

    private func act(of request: AdminRequest, as role: Role) -> AuditAct {
        AuditAct(request, on: configuration.server.name, role: role.name)
    }

    private var notReady: AdminFailure {
        guard !health.reasons.contains(.noQuorum) else { return Health.withoutQuorum }
        return AdminFailure(
            code: "E-NODE-REPLAY",
            message:
                "The node is still starting. Try again when `warbler status` reports that it is ready."
        )
    }

    private func run(
        _ request: AdminRequest,
        _ ready: AdminCommands?,
        _ progress: (AdminValue) -> Void
    ) throws(AdminFailure) -> AdminValue {
        if let view = view.withLock({ $0 }), let answer = try view.answer(request) {
            guard request.command == "cluster.status", let members = answer.object,
                let directory = ready?.directory
            else { return answer }
            return .object(directory.line + members)
        }
        if request.command == "cluster.recover", let recovery = recovery.withLock({ $0 }) {
            return try recovery.run(request, progress)
        }
        guard request.command == "status" else {
            guard let ready else { throw notReady }
            return try ready.run(request, progress)
        }
        let status = try ready?.run(request, progress) ?? health.report
        guard let cluster = try? view.withLock({ $0 })?.summary() else { return status }
        return .object((status.object ?? []) + [.init("cluster", cluster)])
    }
}
