import AdminProtocol
import Localization
import WebUI

/// A page that shows the results of admin commands and changes nothing.
struct ConsolePage: Sendable {
    /// The path below `/console/`. Its first component selects the current entry of the sidebar.
    let path: String
    let title: Text
    /// The name of the `Guide` that explains the page.
    let guide: String
    /// The icon in the sidebar, or nil for a page that the sidebar does not list.
    let icon: Icon?
    /// Whether the browser updates the page by itself. An update cannot run an audited command.
    let isLive: Bool
    let isAllowed: @Sendable (ConsoleContext) -> Bool
    /// Returns the content, which starts with `ConsoleContext.header`. It may block.
    let render: @Sendable (ConsoleContext) throws -> HTML
    /// Returns the page's list as a CSV file, for the parameter `format=csv`.
    private(set) var export: (@Sendable (ConsoleContext) throws -> String)?

    init(
        _ path: String,
        _ title: Text,
        guide: String,
        icon: Icon? = nil,
        isLive: Bool = false,
        isAllowed: @escaping @Sendable (ConsoleContext) -> Bool,
        render: @escaping @Sendable (ConsoleContext) throws -> HTML
    ) {
        (self.path, self.title, self.icon, self.isLive) = (path, title, icon, isLive)
        (self.guide, self.isAllowed, self.render) = (guide, isAllowed, render)
    }

    func exporting(_ export: @escaping @Sendable (ConsoleContext) throws -> String) -> ConsolePage {
        var page = self
        page.export = export
        return page
    }
}

/// An admin command with its confirmation page. GET shows the form, and POST runs the command.
struct ConsoleAction: Sendable {
    /// The path below `/console/`, such as `cluster/drain`.
    let path: String
    /// The label of the links to the action, the heading of its form and the label of its button.
    let title: Text
    let rule: CommandRule
    let isDestructive: Bool
    /// Returns the address to which the user returns afterwards.
    var back: @Sendable (ConsoleContext) -> String
    var form: @Sendable (ConsoleContext) throws -> ActionForm
    /// Runs the command. If it throws an `AdminFailure`, the form appears again with the message.
    var perform: @Sendable (ConsoleContext) throws -> ActionResult

    /// Creates an action.
    ///
    /// - Parameter back: The default is the sidebar page that the path starts with.
    init<Request, Response>(
        _ path: String,
        _ title: Text,
        command: CommandKey<Request, Response>,
        isDestructive: Bool = false,
        back: (@Sendable (ConsoleContext) -> String)? = nil,
        form: @escaping @Sendable (ConsoleContext) throws -> ActionForm,
        perform: @escaping @Sendable (ConsoleContext) throws -> ActionResult
    ) {
        (self.path, self.title, self.isDestructive) = (path, title, isDestructive)
        rule = CommandCatalogue.shared[keyPath: command].rule
        let section = String(path.prefix { $0 != "/" })
        self.back = back ?? { $0.url(section) }
        (self.form, self.perform) = (form, perform)
    }
}

/// The content of a confirmation page.
struct ActionForm {
    /// The effect of the action, in sentences that name the affected object.
    let summary: String
    /// Details of the affected object, such as `ConsoleContext.facts` or a notice.
    var details: HTML = ""
    var fields: [HTML] = []
    /// A text that the user must type before an irreversible action runs.
    var typedConfirmation: String?
    /// The label of the submit button, if it differs from the action's title.
    var buttonLabel: HTML?
    /// Whether a field uploads a text file.
    var uploadsFile = false
}

/// The outcome of an action, which the console shows on a result page.
enum ActionResult {
    /// The action is complete.
    case done(String, details: HTML = "")
    /// The action produced a link or a password that is shown only once.
    case secret(String, label: String, value: String)
    /// The action produced a table with secrets, which the result page offers as a CSV file.
    case secretFile(name: String, rows: [[String]])
    /// The action waits for the approval of a second administrator.
    case pending(ApprovalResponse)
    /// The action ran for several objects, each with its own outcome.
    case outcomes(HTML)
}

extension Approvable {
    /// Returns `.pending` if the command waits for approval, and otherwise the given result.
    func result(_ completed: (Response) -> ActionResult) -> ActionResult {
        switch self {
        case .completed(let response): completed(response)
        case .pending(let approval): .pending(approval)
        }
    }
}
