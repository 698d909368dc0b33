/// The rule of a command with the schemas of its request and its response.
package struct CommandSignature: Sendable {
    package let rule: CommandRule
    package let request: AdminSchema
    /// The schema of the result of a command that has run.
    package let response: AdminSchema
    /// Whether the command can return an approval request instead of its result.
    package let isApprovable: Bool

    /// The signatures of all commands in `CommandCatalogue`, by command name.
    package static let all = [String: CommandSignature](
        uniqueKeysWithValues: Mirror(reflecting: CommandCatalogue.shared).children
            .compactMap { ($0.value as? any SignatureProviding)?.signature }
            .map { ($0.rule.name, $0) }
    )
}

private protocol SignatureProviding {
    var signature: CommandSignature { get }
}

private protocol ApprovableResult {
    static var completedType: any Decodable.Type { get }
}

extension Approvable: ApprovableResult {
    fileprivate static var completedType: any Decodable.Type { Response.self }
}

extension AdminCommand: SignatureProviding {
    fileprivate var signature: CommandSignature {
        let completed = (Response.self as? any ApprovableResult.Type)?.completedType
        return CommandSignature(
            rule: rule,
            request: AdminSchema(of: Request.self, isReply: false),
            response: AdminSchema(of: completed ?? Response.self, isReply: true),
            isApprovable: completed != nil
        )
    }
}
