package import AuditLog
import MatrixModel
package import Primitives

extension Origin {
    fileprivate func passes(_ rules: IPRules, now: WallTime) -> Bool {
        rules.denyingScope(address, as: role, at: .admin, now: now) == nil
    }
}

extension ChangeIPRules {
    /// The maximum number of allowed and denied networks in one rule set, in total.
    package static let networksMax = 20_000
    /// The result of a change that is pending confirmation.
    package static let pendingConfirmation = CommandResult.text("trial")

    /// An operation on an IP rule set.
    package enum Edit: UInt8, CaseIterable, Sendable {
        case allow = 1
        case deny = 2
        /// Removes each network from the denylist or, if it is not listed there, from the
        /// allowlist.
        case remove = 3
        /// Deletes the rule set.
        case clear = 4
    }

    package var scopes: [ByteString] { ["lists"] }
    /// A new rule may be needed to block a client that is filling the disk.
    package var isAllowedOnLowDisk: Bool { true }

    private func edited(_ before: IPRuleSet) -> IPRuleSet {
        var list = before
        switch edit {
        case .allow: list.allowed = before.allowed?.adding(networks) ?? networks
        case .deny: list.denied = before.denied.adding(networks)
        case .remove:
            list.denied = before.denied.removing(networks)
            list.allowed = before.allowed?.removing(networks.removing(before.denied))
        case .clear: list = IPRuleSet(scope)
        }
        return list
    }

    package func auditDetails(in decider: Decider) throws -> [AuditDetail] {
        let rules = try decider.rows.ipRules()
        let (before, after) = (rules[scope], edited(rules[scope]))
        let state =
            pendingChange(of: after, among: rules, now: .zero) == nil
            ? "permanent" : "pending confirmation"
        return before.change(to: after) + [AuditDetail("state", state)]
    }

    /// Returns the pending change if `list` would lock out the author, or nil if the author keeps
    /// access.
    private func pendingChange(
        of list: IPRuleSet,
        among rules: IPRules,
        now: WallTime
    ) -> PendingRuleChange? {
        guard let author else { return nil }
        let pendingChange = PendingRuleChange(
            list,
            by: author.role,
            endsAt: now.adding(milliseconds: PendingRuleChange.timeoutMilliseconds)
        )
        return author.passes(IPRules(rules.permanent, pending: pendingChange), now: now)
            ? nil : pendingChange
    }

    package func decide(
        in decider: inout Decider,
        _ context: DecisionContext
    ) throws -> Decision {
        let rules = try decider.rows.ipRules()
        let before = rules[scope]
        if edit == .remove,
            let unknown = networks.removing(before.denied).removing(before.allowed ?? Networks())
                .all.first
        {
            return .rejected(
                .notFound(
                    """
                    The scope \"\(scope.name)\" has no rule for \(unknown). Run `warbler access \
                    list` to see the rules.
                    """
                )
            )
        }
        let list = edited(before)
        guard list.count <= max(Self.networksMax, before.count) else {
            return .rejected(
                .limitReached(
                    """
                    A scope can contain at most \(Self.networksMax) networks. Combine them into \
                    larger networks.
                    """
                )
            )
        }
        if let pendingChange = pendingChange(of: list, among: rules, now: context.now) {
            return .append(
                [.pendingRuleChangeSet(PendingRuleChangeSet(pendingChange))],
                Self.pendingConfirmation
            )
        }
        return .append([.ipRulesChanged(IPRulesChanged(list))], .done)
    }
}

extension ConfirmIPRules {
    package var scopes: [ByteString] { ["lists"] }
    package var isAllowedOnLowDisk: Bool { true }

    package func decide(
        in decider: inout Decider,
        _ context: DecisionContext
    ) throws -> Decision {
        let rules = try decider.rows.ipRules()
        guard let pendingChange = rules.pending(at: context.now) else {
            return .rejected(
                .notFound(
                    """
                    No change is pending confirmation. It was reverted after 60 seconds or \
                    replaced by a later change. Repeat the change.
                    """
                )
            )
        }
        // The request may have been admitted just before the pending change took effect.
        guard origin.role == pendingChange.role, origin.passes(rules, now: context.now) else {
            return .rejected(
                .forbidden(
                    """
                    Confirm the change with the role \(pendingChange.role.name), from an address that the \
                    new rules allow.
                    """
                )
            )
        }
        return .append([.ipRulesChanged(IPRulesChanged(pendingChange.list))], .done)
    }

    package func auditDetails(in decider: Decider) throws -> [AuditDetail] {
        let rules = try decider.rows.ipRules()
        return rules.pending.map { rules[$0.list.scope].change(to: $0.list) } ?? []
    }
}

extension IPRuleSet {
    /// A summary that contains only counts, because a network could identify a user's home.
    package var summary: String {
        "\(allowed.map { String($0.all.count) } ?? "all") allowed, \(denied.all.count) denied"
    }

    fileprivate func change(to after: IPRuleSet) -> [AuditDetail] {
        [AuditDetail("scope", scope.name)] + AuditDetail.change(from: summary, to: after.summary)
    }
}
