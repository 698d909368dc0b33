import AdminProtocol
import ArgumentParser
import Observability

/// The command line of a running node. Everything but `explain` and `config` is asked of the
/// daemon over its local socket, or after `warbler login` over HTTPS; this program opens no data itself.
@main
struct Warbler: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "warbler",
        abstract: "Administer a Warbler Matrix homeserver.",
        discussion: """
            This program sends commands to a node, which is a running `warblerd` process. It \
            connects to the first node in this list that is set, and does not try another node if \
            the connection fails:

              1. The local node selected by --socket, $WARBLER_SOCKET, --config or
                 $WARBLER_CONFIG, in that order.
              2. The remote server that you logged in to with `warbler login`.
              3. The local node configured in ~/.config/warbler/warbler.yaml or in
                 /etc/warbler/warbler.yaml. For root, the file in /etc comes first.

            Only root and the operating system user that runs a node can use its local socket. On \
            a remote server, your role determines which commands you can run.

            Paths that begin with Specs/ or Deploy/ are relative to the Warbler source directory.

            Exit statuses:
              0   The command succeeded.
              1   The command failed or was refused.
              2   A check found a problem, such as corrupt data or an unhealthy backup.
              64  The command line is invalid.
              69  The node is unreachable.
              76  The connection was lost. The command may or may not have taken effect.
              78  The configuration is invalid.
            """,
        version: BuildInfo.versionLine(of: "warbler"),
        subcommands: [
            LoginCommand.self, LogoutCommand.self,
            UserCommands.self, ReportCommands.self, MediaCommands.self, DirectoryCommands.self,
            AuditCommands.self, StatusCommand.self,
            ClusterCommands.self,
            RoleCommands.self, AccessCommands.self, ApprovalCommands.self,
            BackupCommands.self, SnapshotCommands.self, KeysCommands.self,
            LogCommands.self, RebuildCommand.self, ExplainCommand.self, ConfigCommands.self,
        ]
    )
}

/// Ends the program with one of the documented statuses, after it said why.
enum Outcome {
    static let refused = ExitCode(1)
    static let damaged = ExitCode(2)
    static let usage = ExitCode(64)
    static let unreachable = ExitCode(69)
    static let interrupted = ExitCode(76)
    static let configuration = ExitCode(78)

    static func fail(_ message: String, _ status: ExitCode) -> ExitCode {
        Terminal.complain(message)
        return status
    }

    static func brokeOff(_ why: String) -> ExitCode {
        fail(
            "No complete response was received: \(why). The command may or may not have taken "
                + "effect. Check its result before you retry.",
            interrupted
        )
    }

    static func refusal(_ failure: AdminFailure, json: Bool) -> ExitCode {
        let hint =
            failure.code.hasPrefix("E-")
            ? "\nFor details, run `warbler explain \(failure.code)`." : ""
        if json { Terminal.show(AdminReply.failure(failure).line) }
        // No server rewrites the terminal of who asks it.
        let lines = "\(failure.message) [\(failure.code)]\(hint)".split(separator: "\n")
        return fail(
            lines.map { Report.oneLine(.string(String($0))) }.joined(separator: "\n"),
            refused
        )
    }
}
