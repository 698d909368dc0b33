package import MatrixModel
import Primitives

/// All push rules of one user, in the form that the endpoints read and edit. To evaluate events,
/// compile them into a `PushRuleSet`.
///
/// Within a kind, rules are ordered by priority: `.m.rule.master`, then user-defined rules, then
/// server-default rules.
package struct PushRules: Hashable, Sendable {
    package let user: UserID
    private var byKind: [PushRuleKind: [PushRule]]

    init(
        user: UserID,
        override: [PushRule],
        content: [PushRule],
        underride: [PushRule]
    ) {
        self.user = user
        // Every kind has a list, even an empty one, so that equal rules compare as equal.
        byKind = [
            .override: override, .content: content, .room: [], .sender: [], .underride: underride,
        ]
    }

    /// The rules of a kind, in order of priority.
    package subscript(_ kind: PushRuleKind) -> [PushRule] { byKind[kind] ?? [] }

    package func rule(_ kind: PushRuleKind, _ id: String) -> PushRule? {
        self[kind].first { $0.id.sameBytes(as: id) }
    }

    /// The number of user-defined rules.
    package var ownRuleCount: Int {
        byKind.values.reduce(0) { $0 + $1.count { !$0.isDefault } }
    }

    func index(_ kind: PushRuleKind, _ id: String) -> Int? {
        self[kind].firstIndex { $0.id.sameBytes(as: id) }
    }

    mutating func update(_ kind: PushRuleKind, _ body: (inout [PushRule]) -> Void) {
        body(&byKind[kind, default: []])
    }
}

// MARK: Stored rules

extension PushRules {
    /// The ruleset: the value of `global`.
    package var global: JSONValue {
        .object(
            PushRuleKind.allCases.map { kind in
                .init(kind.rawValue, .array(self[kind].map { $0.json(as: kind) }))
            }
        )
    }

    /// Content of `m.push_rules`, and the body of `GET /pushrules/`.
    package var content: JSONValue { ["global": global] }

    /// The stored form: the user-defined rules and the user's changes to server-default rules. It
    /// is compact, and lets a later release change a default for existing users.
    package var stored: JSONValue {
        let defaults = PushRules(defaultsFor: user)
        return .object(
            PushRuleKind.allCases.compactMap { kind in
                let rules = self[kind].compactMap { rule -> JSONValue? in
                    guard rule.isDefault else { return rule.json(as: kind) }
                    guard let original = defaults.rule(kind, rule.id), original != rule else {
                        return nil
                    }
                    var changed: JSONValue = ["rule_id": .string(rule.id)]
                    if rule.isEnabled != original.isEnabled {
                        changed["enabled"] = .bool(rule.isEnabled)
                    }
                    if rule.actions != original.actions {
                        changed["actions"] = .array(rule.actions)
                    }
                    return changed
                }
                return rules.isEmpty ? nil : .init(kind.rawValue, .array(rules))
            }
        )
    }

    /// Creates the default rules and applies the user's stored changes. Invalid entries are
    /// skipped, because stored rules must never prevent a user from reading messages.
    ///
    /// - Parameter stored: The value of the `stored` property, or complete `m.push_rules` content.
    package init(user: UserID, stored: JSONView?) {
        self.init(defaultsFor: user)
        guard let stored, let ruleset = stored["global"] ?? Optional(stored) else { return }
        for kind in PushRuleKind.allCases {
            guard let entries = ruleset[kind.rawValue]?.elements else { continue }
            var own: [PushRule] = []
            for entry in entries {
                guard let id = entry["rule_id"]?.string else { continue }
                if id.utf8.first == UInt8(ascii: ".") {
                    applyStored(entry, toDefault: id, kind)
                } else if let parts = try? PushRuleParts(entry, kind),
                    !own.contains(where: { $0.id.sameBytes(as: id) })
                {
                    own.append(parts.rule(id, isEnabled: entry["enabled"]?.bool ?? true))
                }
            }
            update(kind) { $0.insert(contentsOf: own, at: firstOwnIndex(kind)) }
        }
    }

    private mutating func applyStored(
        _ entry: JSONView,
        toDefault id: String,
        _ kind: PushRuleKind
    ) {
        guard let index = index(kind, id) else { return }
        update(kind) { rules in
            if let isEnabled = entry["enabled"]?.bool { rules[index].isEnabled = isEnabled }
            if let actions = entry["actions"], let valid = try? parseActions(actions) {
                rules[index].actions = valid
            }
        }
    }
}

/// Returns the index of the first user-defined rule of a kind. Override rules start after
/// `.m.rule.master`.
func firstOwnIndex(_ kind: PushRuleKind) -> Int { kind == .override ? 1 : 0 }
