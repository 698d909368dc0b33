package import AdminProtocol
package import Homeserver

/// The name, the required permission and the audit rule of an admin command.
package struct CommandRule: Sendable {
    /// The way in which the audit log records the use of a command.
    package enum Audit: Sendable {
        /// The command is not audited, and it needs no quorum on the local socket.
        case unaudited
        /// The command reads personal data and is audited.
        case read
        /// The command is audited. Its use on the local socket also notifies the owners.
        case write
        /// Like `write`, but the command works without a quorum: its audit entries wait on disk.
        case repair
    }

    /// The kind of account that a command lets its caller log in to.
    package enum OpenedAccount: Sendable { case new, existing }

    /// The permission and audit rule that apply instead when a Boolean argument is true.
    package struct Variant: Sendable {
        package let flag: String
        package let action: AccessAction
        let audit: Audit
    }

    package let name: String
    package internal(set) var action: AccessAction
    package internal(set) var audit: Audit
    /// The arguments that the audit entry stores as `arg_NAME`. Never list a secret.
    package let auditedArguments: [String]
    package let opens: OpenedAccount?
    package let variant: Variant?

    /// The rules of all commands in `CommandCatalogue`, by command name.
    package static let all = [String: CommandRule](
        uniqueKeysWithValues: Mirror(reflecting: CommandCatalogue.shared).children
            .compactMap { ($0.value as? any RuleProviding)?.rule }.map { ($0.name, $0) }
    )

    /// Returns the rule for a request. The arguments need not be valid, because the server
    /// authorizes and audits a request before it validates them.
    package static func matching(_ request: AdminRequest) throws(AdminFailure) -> CommandRule {
        guard var rule = all[request.command] else { throw .unknownCommand(request.command) }
        if let variant = rule.variant, request.flag(variant.flag) {
            (rule.action, rule.audit) = (variant.action, variant.audit)
        }
        return rule
    }
}
