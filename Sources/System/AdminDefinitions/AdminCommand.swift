package import AdminProtocol
import Homeserver
import MatrixModel

/// The definition of an admin command: its rule, and the types of its request and its response.
package struct AdminCommand<Request: Codable, Response: Codable>: Sendable, RuleProviding {
    package let rule: CommandRule

    init(
        _ name: String,
        _ action: AccessAction,
        _ audit: CommandRule.Audit,
        effect: CommandRule.Effect,
        about subjects: [CommandRule.Subject] = [],
        audited: [String] = [],
        concealed: [String] = [],
        opens: CommandRule.OpenedAccount? = nil,
        variant: CommandRule.Variant? = nil
    ) {
        rule = CommandRule(
            name: name,
            action: action,
            audit: audit,
            auditedArguments: audited,
            concealedArguments: concealed,
            subjects: subjects,
            effect: effect,
            opens: opens,
            variant: variant
        )
    }
}

/// A command definition without its request and response types.
protocol RuleProviding {
    var rule: CommandRule { get }
}

/// A reference to a command definition, such as `\.userLock`.
package typealias CommandKey<Request: Codable, Response: Codable> =
    KeyPath<CommandCatalogue, AdminCommand<Request, Response>>

extension AdminRequest {
    /// Creates the wire form of a typed request.
    package init<Request, Response>(_ key: CommandKey<Request, Response>, _ request: Request) {
        self.init(
            command: CommandCatalogue.shared[keyPath: key].rule.name,
            arguments: JSONValue(encoding: request)
        )
    }

    /// Returns whether this is a request for the given command.
    package func matches<Request, Response>(_ key: CommandKey<Request, Response>) -> Bool {
        command == CommandCatalogue.shared[keyPath: key].rule.name
    }
}
