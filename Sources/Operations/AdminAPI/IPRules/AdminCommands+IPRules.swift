import AdminProtocol
import GatewayCore
import Homeserver
import Primitives
import Queries

/// The commands that show and change IP allowlists and denylists.
extension AdminCommands {
    func listIPRules(by caller: AdminCaller) throws -> AccessListResponse {
        let (rules, now) = (try latestIPRules(), gateway.time)
        var response = AccessListResponse(rules: rules.permanent.flatMap(\.lines))
        if let pending = rules.pending(at: now) {
            response.pendingConfirmation = pending.list.lines
            response.confirmWithinSeconds = Int64(pending.endsAt.milliseconds(since: now) / 1_000)
        }
        response.clientAddress = caller.address
        return response
    }

    func changeIPRules(
        _ request: AccessChangeRequest,
        by caller: AdminCaller
    ) throws -> AccessChangeResponse {
        let scope = IPRuleScope(
            role: try request.role.map { name in
                try choice("role", name, of: Role.allCases, \.name)
            },
            listener: try request.listener.map { name in
                try choice("listener", name, of: Listener.allCases, \.name)
            }
        )
        guard scope.role == nil || scope.listener != .metrics else {
            throw AdminFailure.badArgument(
                """
                --role cannot be combined with --listener metrics, because metrics requests have \
                no user.
                """
            )
        }
        let edit = try choice("edit", request.edit, of: ChangeIPRules.Edit.allCases) { "\($0)" }
        let named = request.networks
        guard edit == .clear ? named.isEmpty : (1...ChangeIPRules.networksMax).contains(named.count)
        else {
            throw AdminFailure.badArgument(
                """
                Specify 1 to \(ChangeIPRules.networksMax) networks. Only `warbler access clear` \
                takes no networks.
                """
            )
        }
        var networks: [IPNetwork] = []
        for one in named { networks.append(try IPNetwork(one)) }
        let author = try origin(of: caller)
        let change = ChangeIPRules(scope, edit, Networks(networks), by: author)
        guard try submit(.changeIPRules(change), to: .control) == ChangeIPRules.pendingConfirmation,
            let author
        else {
            let summary = try latestIPRules()[scope].summary
            return .init(scope: scope.name, summary: summary, pendingConfirmation: false)
        }
        let warning = """
            This change locks you out, because it blocks your address \(author.address). It will \
            be reverted in 60 seconds unless you run `warbler access confirm` from an allowed \
            address.
            """
        return .init(scope: scope.name, pendingConfirmation: true, warning: warning)
    }

    func confirmIPRules(by caller: AdminCaller) throws -> AccessConfirmResponse {
        guard let origin = try origin(of: caller) else {
            throw AdminFailure.badArgument(
                """
                A change cannot be confirmed on the local admin socket. Confirm it after `warbler \
                login`, or repeat the change here, where it needs no confirmation.
                """
            )
        }
        _ = try submit(.confirmIPRules(ConfirmIPRules(by: origin)), to: .control)
        return AccessConfirmResponse(confirmed: true)
    }

    /// Returns the name of the scope whose IP rules block a role from performing an action at an
    /// address, or nil if no rule blocks it.
    func list(
        keeping role: Role,
        from action: AccessAction,
        at address: String
    ) throws -> String? {
        let listener: Listener = if case .roles = action.grant { .admin } else { .client }
        let known = action.grant == .everyone ? nil : role
        return try latestIPRules().denyingScope(
            IPNetwork(address),
            as: known,
            at: listener,
            now: gateway.time
        )?.name
    }

    private func latestIPRules() throws -> IPRules {
        try waiting { [gateway] in try await gateway.reading.latestIPRules() }
    }

    private func origin(of caller: AdminCaller) throws -> Origin? {
        guard let user = caller.remoteUser, let address = caller.address else { return nil }
        return Origin(gateway.role(of: user), from: try IPNetwork(address))
    }
}

extension AdminCommands {
    /// Returns the value with the name `given`, or fails with a list of the valid names.
    private func choice<Value>(
        _ argument: String,
        _ given: String,
        of all: [Value],
        _ name: (Value) -> String
    ) throws -> Value {
        guard let found = all.first(where: { name($0) == given }) else {
            throw AdminFailure.badArgument(
                "Invalid \(argument). Use one of: \(all.map(name).joined(separator: ", "))."
            )
        }
        return found
    }
}

extension IPNetwork {
    fileprivate init(_ text: String) throws {
        guard let network = IPNetwork(text) else {
            throw AdminFailure.badArgument(
                """
                \(text.prefix(64)) is not a valid IP address or network. Write a network as its \
                first address and prefix length, such as 10.1.0.0/16.
                """
            )
        }
        self = network
    }
}

extension IPRuleSet {
    fileprivate var lines: [IPRuleSummary] {
        func line(_ rule: String, _ network: String) -> IPRuleSummary {
            IPRuleSummary(scope: scope.name, rule: rule, network: network)
        }
        let allowing =
            allowed.map { $0.all.isEmpty ? ["none"] : $0.all.map(\.description) } ?? []
        return allowing.map { line("allow", $0) } + denied.all.map { line("deny", $0.description) }
    }
}
