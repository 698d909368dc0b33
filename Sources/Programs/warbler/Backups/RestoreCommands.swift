import AdminProtocol
import ArgumentParser
import MatrixModel

/// The `warbler restore` command group.
struct RestoreCommands: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "restore",
        abstract: "Restore a server from its backup, and list what remains to be done.",
        discussion: """
            On a machine without server data, run:

              warbler restore RECOVERY-FILE [--to "2026-12-24 17:30"]
            """,
        subcommands: [
            RestoreRun.self, RestoreStatus.self, RestoreFinish.self, RestoreDismiss.self,
        ],
        defaultSubcommand: RestoreRun.self
    )
}

struct RestoreStatus: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "status",
        abstract: "List the steps that a restore or a recovery has left to an administrator.",
        discussion: """
            Run the command on the restored node. The alert `restore_incomplete` fires until the \
            list is empty. Exits with status 2 if a step is open.
            """
    )

    @OptionGroup var node: NodeOptions

    func run() throws {
        let status = try node.call(\.restoreStatus)
        node.showChecklist(status)
        guard status.steps.isEmpty else { throw Outcome.checkFailed }
    }
}

struct RestoreFinish: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "finish",
        abstract: "Admit clients, and resume everything that a restore or a recovery has paused.",
        discussion: """
            The command resumes expiry, integrations and the links of groups. First repeat the \
            locks and legal holds that were lost. Other IP rules stay in effect, and an integration \
            that was paused before the restore stays paused.
            """
    )

    @OptionGroup var node: NodeOptions

    func run() throws { node.showChecklist(try node.call(\.restoreFinish)) }
}

struct RestoreDismiss: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "dismiss",
        abstract: "Remove a step from the list without completing it.",
        discussion:
            "After `dismiss settings`, the next start applies only the node's own configuration."
    )

    @Argument(help: "The step, as `warbler restore status` names it.") var step: RestoreStep
    @OptionGroup var node: NodeOptions

    func run() throws {
        node.showChecklist(try node.call(\.restoreDismiss, RestoreDismissRequest(step: step)))
    }
}

extension RestoreStep: ExpressibleByArgument {}

extension NodeOptions {
    func showChecklist(_ status: RestoreStatusResponse) {
        guard !json else { return show(status) }
        guard !status.steps.isEmpty else { return Terminal.show("Nothing is left to do.") }
        let until = status.restoredUntil.map {
            " after the restore to " + Report.time(milliseconds: $0)
        }
        Terminal.show("Open steps\(until ?? ""):")
        for step in status.steps {
            // A remote server must not control the terminal.
            let lines = [step.problem, step.remedy].map { Report.oneLine(.string($0)) }
            Terminal.show("\n  \(step.step.rawValue): " + lines.joined(separator: "\n    "))
        }
    }

    fileprivate func showChecklist(_ response: Approvable<RestoreStatusResponse>) {
        guard case .completed(let status) = response else { return show(response, ifCompleted: "") }
        showChecklist(status)
    }
}
