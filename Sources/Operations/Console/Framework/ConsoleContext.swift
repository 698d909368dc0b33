import AdminAPI
import AdminProtocol
import Credentials
import HTTPService
import Homeserver
import Localization
import MatrixModel
import Primitives

/// One request of a signed-in user. Pages read their parameters, run their commands and build their
/// content through it.
struct ConsoleContext: Sendable {
    let holder: RoleHolder
    let language: PageLanguage
    let now: WallTime
    let serverName: String
    /// The address of the console without scheme and host, which is usually `/console`.
    let root: String
    /// The path of the request below `/console/`.
    let path: String
    var query: [(name: String, value: String)]
    /// The fields of a POST request, or nil for a GET request.
    var form: [(name: String, value: String)]?
    /// The value that proves that a form came from this session.
    let formToken: String
    /// The kind of update that the page's script requests, or nil if the user sent the request.
    let update: Update?
    let clientAddress: String
    let dispatcher: AdminDispatcher

    /// The kinds of live update.
    enum Update: String, Sendable {
        /// The frequent update, which omits the parts that `slow` encloses.
        case quick
        case full
    }

    /// Returns a form field or a query parameter, or nil if it is missing or empty.
    subscript(name: String) -> String? {
        let value = ((form ?? []) + query).first { $0.name == name }?.value
        return value?.isEmpty == false ? value : nil
    }

    /// Returns whether a checkbox is checked. A form omits an unchecked box, so the query of a POST
    /// request is ignored.
    func isChecked(_ name: String) -> Bool { (form ?? query).contains { $0.name == name } }

    /// Returns a form field or a query parameter.
    ///
    /// - Throws: `E-ADMIN-ARGUMENT` if it is missing or empty.
    func required(_ name: String) throws(AdminFailure) -> String {
        guard let value = self[name] else { throw .missingArgument(name) }
        return value
    }

    /// Translates an English string literal into the user's language. See `PageLanguage.t`.
    func t(_ english: Text.Template, context: String? = nil) -> String {
        language.t(english, context: context)
    }

    func t(_ singular: Text.Template, plural: Text.Template, count: Int) -> String {
        language.t(singular, plural: plural, count: count)
    }

    /// Returns the address of a page or an action. Parameters without a value are omitted.
    func url(_ path: String, _ parameters: KeyValuePairs<String, String?> = [:]) -> String {
        address(of: path, parameters.compactMap { name, value in value.map { (name, $0) } })
    }

    /// Returns the address of this page with some parameters replaced or, if nil, removed.
    func url(changing changes: KeyValuePairs<String, String?>) -> String {
        let kept = query.filter { item in !changes.contains { $0.key == item.name } }
        let added: [(name: String, value: String)] = changes.compactMap { name, value in
            value.map { (name, $0) }
        }
        return address(of: path, kept + added)
    }

    private func address(of path: String, _ query: [(name: String, value: String)]) -> String {
        let page = path.isEmpty ? root : root + "/" + path
        return query.isEmpty ? page : page + "?" + PercentEncoding.form(query)
    }

    // MARK: Commands

    /// Returns whether the user's role permits a command, possibly with approval. The result only
    /// selects what a page shows; the dispatcher authorizes every command itself.
    ///
    /// - Parameter role: The role of the account that the command would change.
    func can<Request, Response>(_ key: CommandKey<Request, Response>, on role: Role? = nil) -> Bool
    {
        can(CommandCatalogue.shared[keyPath: key].rule.action, on: role)
    }

    func can(_ permission: AccessAction, on role: Role? = nil) -> Bool {
        guard Access.decide(.remoteCLI(holder), permission).outcome != .no else { return false }
        guard let role, permission.changesAccount else { return true }
        return holder.role.manageableRoles.contains(role)
    }

    /// Runs an admin command as this user, and blocks until the command ends.
    @discardableResult
    func run<Request, Response>(
        _ key: CommandKey<Request, Response>,
        _ arguments: Request
    ) throws -> Response {
        let audit = CommandCatalogue.shared[keyPath: key].rule.audit
        // Only a POST request has passed the CSRF check, and updates must not fill the audit log.
        guard form != nil || audit == .unaudited || (audit == .read && update == nil) else {
            throw AdminFailure.badArgument("This request cannot run an audited command.")
        }
        var request = AdminRequest(key, arguments)
        request.caller = .remote(userID: holder.userID, address: clientAddress)
        return try dispatcher.dispatch(request) { _ in }.decode(Response.self, isReply: true)
    }

    /// Checks that the user may run a command on the object that the query names. A denial is
    /// audited.
    func authorize(_ rule: CommandRule) throws(AdminFailure) {
        let arguments = query.map { JSONValue.Member($0.name, .string($0.value)) }
        var request = AdminRequest(command: rule.name, arguments: .object(arguments))
        request.caller = .remote(userID: holder.userID, address: clientAddress)
        try dispatcher.authorize(request)
    }

    @discardableResult
    func run<Response>(_ key: CommandKey<NoArguments, Response>) throws -> Response {
        try run(key, NoArguments())
    }
}
