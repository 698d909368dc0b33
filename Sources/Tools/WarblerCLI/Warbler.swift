import AdminProtocol
import ArgumentParser

/// The command line of a running node. Everything but `explain` and `config` is asked of the
/// daemon over its local socket, or after `warbler login` over HTTPS; this program opens no data itself.
@main
struct Warbler: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "warbler",
        abstract: "Looks after a Warbler node.",
        discussion: """
            A command goes to the first of these, and never to another: the node of this machine that is named by \
            --socket, $WARBLER_SOCKET, --config or $WARBLER_CONFIG; the server of `warbler login`, until \
            `warbler logout`; the node of /etc/warbler/warbler.yaml for root, and of \
            ~/.config/warbler/warbler.yaml for others.

            Exit status: 0 done; 1 refused or failed; 2 done, and something is wrong with the \
            data; 64 wrong usage; 69 no node answers; 76 the answer broke off, so the outcome \
            is unknown; 78 the configuration has errors.
            """,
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
        fail("the answer broke off, so the outcome is unknown: \(why)", interrupted)
    }

    static func refusal(_ failure: AdminFailure, json: Bool) -> ExitCode {
        let hint = failure.code.hasPrefix("E-") ? " (warbler explain \(failure.code))" : ""
        if json { Terminal.show(AdminReply.failure(failure).line) }
        // No server rewrites the terminal of who asks it.
        let lines = "\(failure.message) [\(failure.code)]\(hint)".split(separator: "\n")
        return fail(
            lines.map { Report.oneLine(.string(String($0))) }.joined(separator: "\n"),
            refused
        )
    }
}
