package import MatrixModel
import Primitives

/// The operations of the `/pushrules` endpoints.
extension PushRules {
    /// The default maximum number of rules that a user may add.
    package static let ownRulesMax = 500
    /// The maximum length of a rule ID in bytes, which is enough for room and user IDs.
    package static let ruleIDBytesMax = 255
    /// The maximum number of conditions, and of actions, in one rule.
    package static let partsMax = 32

    /// Adds a user-defined rule, or replaces its conditions, pattern and actions.
    ///
    /// A new rule is enabled and by default has the highest priority among the user's rules of its
    /// kind. A replaced rule keeps its enabled state and, by default, its position.
    ///
    /// - Parameter body: The request body.
    /// - Parameter before: The user-defined rule that this rule directly precedes. Takes precedence
    ///   over `after`.
    /// - Parameter after: The user-defined rule that this rule directly follows.
    /// - Parameter rulesMax: The maximum number of user-defined rules.
    /// - Parameter patternMax: The maximum number of characters in a pattern, at most
    ///   `Glob.lengthEnd`.
    package mutating func put(
        _ kind: PushRuleKind,
        _ id: String,
        _ body: JSONView,
        before: String? = nil,
        after: String? = nil,
        rulesMax: Int = PushRules.ownRulesMax,
        patternMax: Int = Glob.lengthMax
    ) throws(PushRuleError) {
        guard (1...Self.ruleIDBytesMax).contains(id.utf8.count), !id.hasPrefix("."),
            !id.utf8.contains(where: { $0 == UInt8(ascii: "/") || $0 == UInt8(ascii: "\\") })
        else { throw .invalidRuleID }
        let parts = try PushRuleParts(body, kind, patternMax: patternMax)
        let existing = index(kind, id)
        if existing == nil, ownRuleCount >= rulesMax {
            throw .tooManyRules(limit: rulesMax)
        }
        if let other = before ?? after, rule(kind, other).map({ $0.isDefault }) ?? true {
            throw .relativeRuleNotFound(other)
        }
        let rule = parts.rule(id, isEnabled: existing.map { self[kind][$0].isEnabled } ?? true)
        let neighbour = before ?? after
        if let existing, neighbour?.sameBytes(as: id) ?? true {
            update(kind) { $0[existing] = rule }
            return
        }
        update(kind) { rules in
            if let existing { rules.remove(at: existing) }
            let position = rules.firstIndex { neighbour?.sameBytes(as: $0.id) == true }.map {
                before != nil ? $0 : $0 + 1
            }
            rules.insert(rule, at: position ?? firstOwnIndex(kind))
        }
    }

    /// Removes a user-defined rule.
    package mutating func remove(_ kind: PushRuleKind, _ id: String) throws(PushRuleError) {
        if id.hasPrefix(".") { throw .invalidRuleID }
        guard let index = index(kind, id) else { throw .notFound }
        update(kind) { $0.remove(at: index) }
    }

    /// Enables or disables a rule, which may be a server-default rule.
    package mutating func setEnabled(
        _ kind: PushRuleKind,
        _ id: String,
        _ isEnabled: Bool
    ) throws(PushRuleError) {
        guard let index = index(kind, id) else { throw .notFound }
        update(kind) { $0[index].isEnabled = isEnabled }
    }

    /// Replaces the actions of a rule, which may be a server-default rule.
    ///
    /// - Parameter actions: The `actions` array of the request body.
    package mutating func setActions(
        _ kind: PushRuleKind,
        _ id: String,
        _ actions: JSONView
    ) throws(PushRuleError) {
        guard let index = index(kind, id) else { throw .notFound }
        let valid = try parseActions(actions)
        update(kind) { $0[index].actions = valid }
    }
}

/// The validated actions, conditions and pattern from the JSON body of a rule.
struct PushRuleParts {
    var actions: [JSONValue]
    var conditions: [JSONValue] = []
    var pattern: String?

    init(
        _ body: JSONView,
        _ kind: PushRuleKind,
        patternMax: Int = Glob.lengthEnd
    ) throws(PushRuleError) {
        func isFit(_ pattern: String) -> Bool { pattern.unicodeScalars.count <= patternMax }
        guard let actions = body["actions"] else { throw .malformed("actions") }
        self.actions = try parseActions(actions)
        if kind == .content {
            guard let pattern = body["pattern"]?.string, isFit(pattern) else {
                throw .malformed("pattern")
            }
            self.pattern = pattern
        }
        if kind.hasConditions, let conditions = body["conditions"] {
            guard conditions.isArray, conditions.count <= PushRules.partsMax else {
                throw .malformed("conditions")
            }
            for condition in conditions.elements {
                guard condition["kind"]?.string != nil else { throw .malformed("conditions") }
                if let pattern = condition["pattern"] {
                    guard let text = pattern.string, isFit(text) else {
                        throw .malformed("pattern")
                    }
                }
                self.conditions.append(JSONValue(condition))
            }
        }
    }

    func rule(_ id: String, isEnabled: Bool) -> PushRule {
        PushRule(
            id: id,
            isEnabled: isEnabled,
            actions: actions,
            conditions: conditions,
            pattern: pattern
        )
    }
}

/// Parses the actions of a rule, which are "notify" and tweaks. Actions from older specifications
/// have no effect and are dropped.
func parseActions(_ view: JSONView) throws(PushRuleError) -> [JSONValue] {
    guard view.isArray, view.count <= PushRules.partsMax else { throw .malformed("actions") }
    var actions: [JSONValue] = []
    for action in view.elements {
        switch action.string {
        case "notify": actions.append("notify")
        case "dont_notify", "coalesce": continue
        case .some: throw .malformed("actions")
        case nil:
            guard action["set_tweak"]?.string != nil else { throw .malformed("actions") }
            actions.append(JSONValue(action))
        }
    }
    return actions
}
