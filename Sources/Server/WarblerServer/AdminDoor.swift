import AdminProtocol

/// The one way in for every command of `warbler`, from this machine or from another. It answers from the node's first
/// moment on; what needs the partitions waits for them.
struct AdminDoor: Sendable {
    let health: Health
    let view: Shared<ClusterView?>
    let recovery: Shared<ClusterRecovery?>
    let commands: Shared<AdminCommands?>

    func answer(
        _ request: AdminRequest,
        _ progress: (AdminValue) -> Void
    ) throws(AdminFailure) -> AdminValue {
        try run(request, progress)
    }

    private func run(
        _ request: AdminRequest,
        _ progress: (AdminValue) -> Void
    ) throws(AdminFailure) -> AdminValue {
        let ready = commands.withLock { $0 }
        if let view = view.withLock({ $0 }), let answer = try view.answer(request) {
            guard request.command == "cluster.status", let members = answer.object,
                let directory = ready?.directory
            else { return answer }
            return .object(directory.line + members)
        }
        if request.command == "cluster.recover", let recovery = recovery.withLock({ $0 }) {
            return try recovery.run(request, progress)
        }
        if let ready { return try ready.run(request, progress) }
        guard request.command == "status" else {
            guard !health.reasons.contains(.noQuorum) else { throw Health.withoutQuorum }
            throw AdminFailure(
                code: "E-NODE-REPLAY",
                message: "the node is still starting: try again when it is ready"
            )
        }
        return health.report
    }
}
