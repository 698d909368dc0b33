import Accounts
import AdminDefinitions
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
        let rule = try CommandRule.matching(request)
        // Asked once: what is not recorded since the node is starting must not run since it has started.
        let ready = commands.withLock { $0 }
        let permit = try permit(request, rule, ready)
        func work() throws(AdminFailure) -> AdminValue {
            try withoutActuallyEscaping(progress) { progress in
                let context = CommandContext(
                    door: self,
                    ready: ready,
                    caller: caller,
                    progress: progress
                )
                return CommandHandlers.shared.run(request, in: context)
            }.get()
        }
        guard rule.audit != .unaudited else { return try work() }
        var act = act(of: request, as: permit.role)
        // Also who is one no more afterwards.
        let owners = ready?.gateway.owners ?? []
        let value: AdminValue
        // Nobody gets this far from a desk without a majority.
        if rule.audit == .repair, request.person == nil {
            value = try DeferredActs(in: configuration.data.directory).recording(act, work)
        } else {
            guard let ready else { throw notReady }
            if permit.waits { act.action = "approval.request" }
            value = try ready.recording(act, onlyReads: rule.audit == .read) {
                () throws(AdminFailure) in
                if permit.waits { return try ready.askForApproval(request, rule) }
                try ready.patronize(request, rule)
                return try work()
            }
        }
        if case .machine(let user) = caller, rule.audit != .read {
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

    var notReady: AdminFailure {
        guard !health.reasons.contains(.noQuorum) else { return Health.withoutQuorum }
        return AdminFailure(
            code: "E-NODE-REPLAY",
            message:
                "The node is still starting. Try again when `warbler status` reports that it is ready."
        )
    }
}
