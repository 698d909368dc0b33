import AdminProtocol
import ArgumentParser

/// The `warbler health` command.
struct HealthCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "health",
        abstract: "Check whether the local node is ready, for scripts and container health checks.",
        discussion: """
            The command prints the node's health. It exits with status 0 if the node is ready to \
            serve requests, 1 if it is not ready, and 69 if it is not running. The command \
            always uses the admin socket, even after `warbler login`.
            """
    )

    @OptionGroup var node: NodeOptions

    func run() throws {
        var local = node
        local.socket = try node.socketPath()
        let status = try local.call(\.status)
        if node.json {
            var report = StatusResponse(ready: status.ready, reasons: status.reasons)
            report.hint = status.hint
            node.show(report)
        } else {
            Terminal.show(StatusSummary(status: status).health)
            if let hint = status.hint { Terminal.show(hint) }
        }
        // Docker reserves status 2, which other checks of this program use.
        guard status.ready else { throw ExitCode.failure }
    }
}
