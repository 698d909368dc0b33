import AdminProtocol
import Localization
import WebUI

extension ConsoleAction {
    static let finishRestore = ConsoleAction(
        "backups/finish-restore",
        Text("Finish restore"),
        command: \.restoreFinish
    ) { c in
        ActionForm(
            summary: c.t(
                "Warbler admits all clients, and resumes expiry, integrations and group links. First repeat any lost locks and legal holds."
            )
        )
    } perform: { c in
        try c.run(\.restoreFinish).result { _ in .done(c.t("The server is in service again.")) }
    }
}

extension ConsoleContext {
    /// The steps that a restore or a recovery has left to an administrator, if there are any.
    func restoreChecklistCard() throws -> HTML {
        let steps = try run(\.restoreStatus).steps
        guard !steps.isEmpty else { return "" }
        let rows: [HTML] = steps.map { step in
            let details = "\(step.problem) \(step.remedy)".filter { $0 != "`" }
            return """
                <li><div><div class="title">\(title(of: step.step))</div>\
                <div lang="en">\(hint(details))</div></div></li>
                """
        }
        return card(t("Restore incomplete"), actions: [button(.finishRestore)], items(rows))
    }

    private func title(of step: RestoreStep) -> String {
        switch step {
        case .losses: t("Repeat the lost changes")
        case .settings: t("Add the stricter settings to the configuration")
        case .connections: t("Complete the configuration")
        case .backups: t("Resume the backups")
        case .clients: t("Admit the clients")
        case .expiry: t("Resume expiry")
        case .integrations: t("Resume the integrations")
        case .groups: t("Resume the group links")
        case .tokens: t("Replace the service tokens")
        case .files: t("Download the uploaded files")
        }
    }
}
