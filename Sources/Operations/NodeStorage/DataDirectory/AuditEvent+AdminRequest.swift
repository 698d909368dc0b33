package import AdminProtocol
import AuditLog
import Homeserver
import MatrixModel
import Primitives

/// Creates audit events from admin requests, and identifies the arguments that are personal data.
extension AuditEvent {
    /// The audited arguments of actions that are not admin commands.
    private static let otherArguments = [
        "backup.restore": ["to", "accept_loss", "discard", "as_of", "confirm", "keep_sessions"]
    ]
    /// The maximum length of a recorded argument.
    private static let argumentByteLimit = 16 << 10
    /// The arguments that are recorded completely, and the maximum length of each.
    private static let listByteLimits = [
        "networks": 1 << 20, "addresses": argumentByteLimit, "loss_ids": argumentByteLimit,
        "reach": 1 << 20, "discard": 1 << 20, "confirm": 1 << 20, "value": argumentByteLimit,
        "users": 1 << 20,
    ]
    /// The arguments that contain personal data, which is stored encrypted.
    private static let personalArguments = [
        "sign_in_changes", "subject", "address", "networks", "value",
        "user", "users", "administrator", "parent",
    ]

    /// Creates the audit event for a `warbler` CLI command.
    package init(_ request: AdminRequest, on server: String, role: String) {
        // Refused commands are recorded too, so lengths are limited before any validation.
        func truncated(_ text: String, to byteCount: Int) -> String {
            String(decoding: text.utf8.prefix(byteCount), as: UTF8.self)
        }
        func argumentText(_ name: String) -> String? {
            guard let value = request.arguments[name], value != .null, value != false else {
                return nil
            }
            let limit = Self.listByteLimits[name] ?? Self.argumentByteLimit
            return truncated(value.string ?? value.json(), to: limit)
        }
        self.init(request.command, role: role)
        switch request.caller {
        case .local(let user): actor = "unix:\(user)"
        case .remote(let user, let from, let token):
            (actor, address) = (ByteString(user), from)
            guard let token else { break }
            self.role = token.role
            details = [AuditDetail("token", token.id), AuditDetail("token_name", token.name)]
        case nil: break
        }
        let rule = CommandRule.all[request.command]
        for name in rule?.concealedArguments(of: request) ?? [] {
            details.append(AuditDetail("arg_\(name)", "(concealed)"))
        }
        for name in rule?.auditedArguments ?? Self.otherArguments[request.command] ?? [] {
            guard let text = argumentText(name) else { continue }
            let recorded =
                Self.listByteLimits[name] == nil
                ? [AuditDetail("arg_\(name)", text)] : AuditDetail.split("arg_\(name)", text)
            if Self.personalArguments.contains(name) {
                personal += recorded
            } else {
                details += recorded
            }
        }
        guard let named = rule?.subject(of: request) else { return }
        let about = truncated(named.name, to: Self.argumentByteLimit)
        switch named.kind {
        case .node: details.append(AuditDetail("name", about))
        case .user, .userFiles:
            subject =
                UserID(about).map { ByteString($0) }
                ?? "@\(about.prefix(255).lowercased()):\(server)"
        // An rclone target can contain passwords after a comma.
        case .backupTarget: subject = ByteString(String(about.prefix(512).prefix { $0 != "," }))
        case .argument, .fixed: subject = ByteString(String(about.prefix(512)))
        }
    }
}
