package import Primitives
package import Projections

/// A kind of incoming traffic to which IP rules apply, regardless of port.
///
/// IP rules do not apply to other nodes, which authenticate with their keys.
package enum Listener: UInt8, CaseIterable, Sendable {
    /// Matrix clients and user-facing web pages.
    case client = 1
    /// The remote `warbler` CLI and its login.
    case admin = 2
    case metrics = 3

    package var name: String {
        switch self {
        case .client: "client"
        case .admin: "admin"
        case .metrics: "metrics"
        }
    }
}

extension IPRuleScope {
    /// The scope as text, such as `role=support listener=admin`. This text is also the key of the
    /// `ipRuleSet` row, so changing it or a role or listener name requires a new `RowLayout`.
    package var name: String { "role=\(role?.name ?? "any") listener=\(listener?.name ?? "any")" }
}

extension IPRuleSet {
    /// Whether the rule set is equivalent to having no rules.
    package var isUnrestricted: Bool { allowed == nil && denied.all.isEmpty }
    var count: Int { (allowed?.all.count ?? 0) + denied.all.count }

    fileprivate func denies(_ address: IPNetwork, _ role: Role?, _ listener: Listener) -> Bool {
        guard scope.role == nil || scope.role == role,
            scope.listener == nil || scope.listener == listener
        else { return false }
        return denied.contains(address) || allowed?.contains(address) == false
    }

    /// Returns a rule set that allows only the addresses that both rule sets allow.
    package func narrowed(by other: IPRuleSet) -> IPRuleSet {
        let both = allowed.flatMap { other.allowed?.intersection($0) }
        return IPRuleSet(
            scope,
            allowed: both ?? allowed ?? other.allowed,
            denied: denied.adding(other.denied)
        )
    }
}

extension PendingRuleChange {
    package static let timeoutMilliseconds: UInt64 = 60_000
}

/// All IP rule sets of the server. A request must pass every rule set whose scope matches it.
package struct IPRules: Sendable, Hashable {
    package var permanent: [IPRuleSet]
    /// The change that is pending confirmation. It may have expired.
    package var pending: PendingRuleChange?

    package init(_ permanent: [IPRuleSet] = [], pending: PendingRuleChange? = nil) {
        self.permanent = permanent
        self.pending = pending
    }

    package var isEmpty: Bool { permanent.isEmpty && pending == nil }

    /// Whether every request is denied, as it is after a restore, a recovery or an accepted loss.
    package var deniesAll: Bool {
        Networks.everything.all.allSatisfy(self[IPRuleScope()].denied.contains)
    }

    package subscript(scope: IPRuleScope) -> IPRuleSet {
        permanent.first { $0.scope == scope } ?? IPRuleSet(scope)
    }

    package func pending(at now: WallTime) -> PendingRuleChange? {
        pending.flatMap { $0.endsAt > now ? $0 : nil }
    }

    /// Returns the scope of a rule set that denies the request, or nil if the request is allowed.
    ///
    /// - Parameter role: The caller's role, or nil if the caller is not authenticated.
    package func denyingScope(
        _ address: IPNetwork,
        as role: Role?,
        at listener: Listener,
        now: WallTime
    ) -> IPRuleScope? {
        let pendingRules = pending(at: now)?.list
        if let pendingRules, pendingRules.denies(address, role, listener) {
            return pendingRules.scope
        }
        return permanent.first {
            $0.scope != pendingRules?.scope && $0.denies(address, role, listener)
        }?
        .scope
    }
}

extension StateKeys {
    package func ipRuleSet(_ scope: IPRuleScope) -> RowKey<IPRuleSet> {
        RowKey(key(.ipRuleSet).last(scope.name))
    }
    var ipRules: RowPrefix<IPRuleSet> { RowPrefix(key(.ipRuleSet)) }
    var pendingRuleChange: RowKey<PendingRuleChange> { RowKey(key(.pendingRuleChange)) }
}

extension StateReader {
    /// Returns all IP rules. Valid only on the control partition.
    package func ipRules() throws -> IPRules {
        let permanent = try named(keys.ipRules, as: ByteString.self).map(\.row)
        return IPRules(permanent, pending: try self[keys.pendingRuleChange])
    }
}
