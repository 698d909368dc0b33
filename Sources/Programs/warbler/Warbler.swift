import AdminProtocol
import ArgumentParser
import MatrixModel
import Observability

/// The root command of the `warbler` CLI.
///
/// Most commands are sent to the daemon over its local socket, or over HTTPS after `warbler login`.
/// `explain` and `config` need no daemon. This program never opens a node's data directory itself.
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

            To read the documentation, run `warbler guide`.

            Exit statuses:
              0   The command succeeded.
              1   The command failed or was refused.
              2   A check found a problem, such as corrupt data or an unhealthy backup.
              3   `warbler audit verify` found no problem, but had no evidence to compare with.
              64  The command line is invalid.
              69  The node is unreachable.
              76  The connection was lost. The command may or may not have taken effect.
              78  The configuration is invalid.

            `warbler doctor` has its own exit statuses, for monitoring systems.
            """,
        version: BuildInfo.versionLine(of: "warbler"),
        subcommands: ordered
            + declaredCommandGroups.filter { group in !ordered.contains { $0 == group } }
    )

    /// The order of the commands in the help. A group that a schema declares need not be listed.
    private static let ordered: [any ParsableCommand.Type] = [
        SetupCommand.self, DemoCommand.self, LoginCommand.self, LogoutCommand.self,
        UserCommands.self, RoomCommands.self, ReportCommands.self, MediaCommands.self,
        GroupCommands.self, LDAPCommands.self, AuditCommands.self, StatusCommand.self,
        HealthCommand.self, DoctorCommand.self, ClusterCommands.self, RetentionCommands.self,
        HoldCommands.self, AlertCommands.self, EmailCommands.self, PolicyCommands.self,
        InvitationCommands.self, RoleCommands.self, AccessCommands.self, ApprovalCommands.self,
        DetectionCommands.self, ServiceTokenCommands.self, WebhookCommands.self,
        AssistantCommands.self, AppServiceCommands.self, IntegrationCommands.self,
        AgentCommands.self, BackupCommands.self, SnapshotCommands.self, RestoreCommands.self,
        ImportCommands.self,
        ExportCommand.self, KeysCommands.self, LogCommands.self, RebuildCommand.self,
        MigrateCommand.self, ExplainCommand.self, ConfigCommands.self, GuideCommand.self,
    ]
}

/// The documented exit statuses, with functions that print an error and return the matching status.
enum Outcome {
    static let refused = ExitCode(1)
    static let checkFailed = ExitCode(2)
    /// No problem was found, but there was no evidence to compare with.
    static let unverified = ExitCode(3)
    static let usage = ExitCode(64)
    static let unreachable = ExitCode(69)
    static let interrupted = ExitCode(76)
    static let configuration = ExitCode(78)

    static func fail(_ message: String, _ status: ExitCode) -> ExitCode {
        Terminal.printError(message)
        return status
    }

    static func incompleteResponse(_ reason: String) -> ExitCode {
        fail(
            "No complete response was received: \(reason). The command may or may not have taken "
                + "effect. Check its result before you retry.",
            interrupted
        )
    }

    static func refusal(_ failure: AdminFailure, json: Bool) -> ExitCode {
        let hint =
            failure.code.hasPrefix("E-")
            ? "\nFor details, run `warbler explain \(failure.code)`." : ""
        if json { Terminal.show(AdminReply.failure(failure).line) }
        // Replace control characters, so that a server cannot manipulate the caller's terminal.
        let lines = "\(failure.message) [\(failure.code)]\(hint)".split(separator: "\n")
        return fail(
            lines.map { Report.oneLine(.string(String($0))) }.joined(separator: "\n"),
            refused
        )
    }
}
