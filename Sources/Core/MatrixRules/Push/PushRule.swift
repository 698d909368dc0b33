package import MatrixModel

/// The kinds of push rules, in the order they are checked.
package enum PushRuleKind: String, Hashable, Sendable, CaseIterable {
    case override
    case content
    case room
    case sender
    case underride

    /// Whether rules of this kind carry `conditions`.
    package var hasConditions: Bool { self == .override || self == .underride }
}

/// One push rule as clients see and edit it.
package struct PushRule: Hashable, Sendable {
    package let id: String
    /// Whether this is a server-default rule. A user can change only its actions and whether it is
    /// enabled.
    package let isDefault: Bool
    package var isEnabled: Bool
    /// The actions, which are "notify" and tweaks. The historical "dont_notify" and "coalesce" are
    /// dropped.
    package var actions: [JSONValue]
    /// The conditions of an override or underride rule.
    package var conditions: [JSONValue]
    /// The pattern of a content rule.
    package var pattern: String?

    package init(
        id: String,
        isDefault: Bool = false,
        isEnabled: Bool = true,
        actions: [JSONValue],
        conditions: [JSONValue] = [],
        pattern: String? = nil
    ) {
        self.id = id
        self.isDefault = isDefault
        self.isEnabled = isEnabled
        self.actions = actions
        self.conditions = conditions
        self.pattern = pattern
    }

    /// Returns the rule in the format of the endpoints and of `m.push_rules`.
    package func json(as kind: PushRuleKind) -> JSONValue {
        var members: [JSONValue.Member] = [
            .init("rule_id", .string(id)),
            .init("default", .bool(isDefault)),
            .init("enabled", .bool(isEnabled)),
        ]
        if kind.hasConditions { members.append(.init("conditions", .array(conditions))) }
        if kind == .content { members.append(.init("pattern", .string(pattern ?? ""))) }
        members.append(.init("actions", .array(actions)))
        return .object(members)
    }
}

/// An error from editing push rules.
package enum PushRuleError: Error, Hashable, Sendable {
    /// The rule does not exist: 404 `M_NOT_FOUND`.
    case notFound
    /// The rule named by `before` or `after` does not exist: 400 `M_UNKNOWN`.
    case relativeRuleNotFound(String)
    /// The ID is empty, is too long, begins with a dot or contains a slash: 400 `M_INVALID_PARAM`.
    case invalidRuleID
    /// The named part of the body is missing or malformed: 400 `M_BAD_JSON`.
    case malformed(String)
    /// The user has reached the maximum number of rules: 400 `M_LIMIT_EXCEEDED`.
    case tooManyRules(limit: Int)
}

extension PushRuleError: CustomStringConvertible {
    package var description: String {
        switch self {
        case .notFound: "Push rule not found"
        case .relativeRuleNotFound(let id):
            "The push rule given in before or after was not found: \(id)"
        case .invalidRuleID: "The rule ID is invalid or reserved"
        case .malformed(let part): "The push rule's \(part) is missing or malformed"
        case .tooManyRules(let limit): "An account may have at most \(limit) push rules"
        }
    }
}
