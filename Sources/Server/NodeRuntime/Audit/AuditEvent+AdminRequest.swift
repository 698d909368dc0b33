import AdminDefinitions
package import AdminProtocol
import AuditLog
import Homeserver
import MatrixModel
import Primitives

/// Creates audit events from admin requests, and identifies the arguments that are personal data.
extension AuditEvent {
    /// The audited arguments of actions that are not admin commands.
    private static let otherArguments = ["backup.restore": ["to", "accept_loss"]]
    /// The arguments that can name the subject of a command, by the command's noun. The first one
    /// present is used.
    private static let subjects: [Substring: [String]] = [
        "user": ["name"], "role": ["name"], "cluster": ["name"], "keys": ["room_id"],
        "media": ["uri", "name"], "room": ["room_id"], "invitation": ["name"],
        "report": ["id"], "approval": ["id"], "audit": ["user"], "backup": ["target"],
        "snapshot": ["file"], "hold": ["room_id"],
    ]
    /// The maximum length of a recorded argument.
    private static let argumentByteLimit = 16 << 10
    /// The arguments that are recorded completely, and the maximum length of each.
    private static let listByteLimits = [
        "networks": 1 << 20, "addresses": argumentByteLimit, "loss_ids": argumentByteLimit,
    ]
    /// The arguments that contain personal data, which is stored encrypted.
    private static let personalArguments = ["subject", "address", "networks"]

    /// Creates the audit event for a `warbler` CLI command.
    package init(_ request: AdminRequest, on server: String, role: String) {
        func argumentText(_ name: String) -> String? {
            guard let value = request.arguments[name], value != .null, value != false else {
                return nil
            }
            // Refused commands are recorded too, so the length is limited before any validation.
            let text = value.string ?? value.json()
            let limit = Self.listByteLimits[name] ?? Self.argumentByteLimit
            return String(decoding: text.utf8.prefix(limit), as: UTF8.self)
        }
        self.init(request.command, role: role)
        switch request.caller {
        case .local(let user): actor = "unix:\(user)"
        case .remote(let user, let from): (actor, address) = (ByteString(user), from)
        case nil: break
        }
        let audited = CommandRule.all[request.command]?.auditedArguments
        for name in audited ?? Self.otherArguments[request.command] ?? [] {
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
        var kinds = Self.subjects[noun] ?? []
        if noun == "retention" { subject = "retention" }
        if action == "backup.keep" { (subject, kinds) = ("backup-window", []) }
        // Except for quarantine, a media command that names a user applies to all of that user's
        // files.
        if noun == "media", action != "media.quarantine" { kinds.reverse() }
        guard let kind = kinds.first(where: { request.arguments[$0]?.string != nil }),
            let about = argumentText(kind)
        else { return }
        switch kind {
        case "name" where noun == "cluster": details.append(AuditDetail("name", about))
        case "name", "user":
            subject =
                UserID(about).map { ByteString($0) }
                ?? "@\(about.prefix(255).lowercased()):\(server)"
        // An rclone target can contain passwords after a comma.
        case "target": subject = ByteString(String(about.prefix(512).prefix { $0 != "," }))
        default: subject = ByteString(String(about.prefix(512)))
        }
    }

    /// The part of the action name before the first dot, such as `user`.
    package var noun: Substring { action.prefix { $0 != "." } }
}
