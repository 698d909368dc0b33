import GatewayCore
import HTTPService
import Localization
import WebUI

/// A reason why the console cannot serve a request.
///
/// Visitors who are not signed in see these pages too, so the texts are constant: they name no
/// node and reveal nothing that `/readyz` does not.
enum Outage {
    case noQuorum, starting, unavailable, tooManyRequests, addressBlocked, staleForm, disabled
    case tooLarge

    private var status: Int {
        switch self {
        case .noQuorum, .starting, .unavailable: 503
        case .tooManyRequests: 429
        case .addressBlocked, .staleForm: 403
        case .disabled: 404
        case .tooLarge: 413
        }
    }

    func response(in language: PageLanguage, branding: Branding?) -> HTTPResponse {
        let (title, text) = (title[language], text[language])
        // The script shows the element `reason` in an open page, but only for a lasting condition.
        let id = self == .noQuorum || self == .addressBlocked ? "reason" : "message"
        return Page(
            title: title,
            status: status,
            language: language,
            branding: branding,
            layout: .custom(.console),
            script: status == 503 ? LiveScript.text : nil,
            allowsFetch: true,
            content: """
                <div class="standalone"><header>\(branding?.html ?? "")</header><main>
                <div class="dialog" id="\(id)"><div class="card outage">\(Icon.warning.html)<h1>\(title)</h1>
                <p class="summary">\(text)</p>\(self == .noQuorum ? steps(language) : "")</div></div>
                </main></div>
                """
        ).response
    }

    private var title: Text {
        switch self {
        case .noQuorum:
            Text("The cluster has no quorum")
        case .starting: Text("The node is starting")
        case .unavailable, .tooManyRequests:
            Text("The server is busy")
        case .addressBlocked: Text("Access denied")
        case .staleForm: Text("The form has expired")
        case .tooLarge: Text("The form is too large")
        case .disabled:
            Text("The console is turned off")
        }
    }

    private var text: Text {
        switch self {
        case .noQuorum:
            Text(
                "This node cannot reach a majority of the nodes (a quorum), so it can store messages only in a region that has its own quorum. The console returns by itself when enough nodes are back."
            )
        case .starting:
            Text("The console opens by itself when the node is ready.")
        case .unavailable, .tooManyRequests:
            Text("Try again in a few seconds.")
        case .tooLarge:
            Text("Nothing was changed. Go back, and use a smaller file or a shorter text.")
        case .addressBlocked:
            Text("An IP rule does not allow administration from your network.")
        case .staleForm:
            Text(
                "The form did not come from your current console session. Nothing was changed. Open the console again and repeat the action."
            )
        case .disabled:
            Text(
                "The console needs the login page. Set server.public_base_url to an https:// address."
            )
        }
    }

    /// Returns the commands that work on a node without a quorum.
    private func steps(_ language: PageLanguage) -> HTML {
        let steps: [(text: Text, command: String)] = [
            (
                Text("On any node that is running, find out which nodes are unreachable:"),
                "sudo warbler cluster status"
            ),
            (
                Text("Repair the network, or start the server on each node that is down:"),
                "sudo systemctl start warbler"
            ),
            (
                Text(
                    "Only if most nodes are permanently lost and switched off, preview a recovery. This command changes nothing:"
                ), "sudo warbler cluster recover"
            ),
            (
                Text("Read the guide before you recover:"),
                "warbler guide Failures#recover-from-quorum-loss"
            ),
        ]
        let items = steps.map { step -> HTML in
            "<li><p>\(step.text[language])</p>\(HTML.command(step.command))</li>"
        }
        let heading = language.t("What to do")
        return "<h2>\(heading)</h2><ol>\(HTML(joining: items))</ol>"
    }
}
