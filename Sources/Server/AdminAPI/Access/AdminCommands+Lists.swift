import AdminProtocol
import GatewayCore
import Homeserver
import MatrixModel
import Primitives
import Reading

/// From where who may come.
extension AdminCommands {
    func showLists(_ request: AdminRequest) throws(AdminFailure) -> AdminValue {
        let (lists, now) = (try latestLists(), gateway.time)
        var members = [AdminValue.Member("rules", .array(lists.settled.flatMap(\.lines)))]
        if let trial = lists.trial(at: now) {
            members.append(.init("pending_confirmation", .array(trial.list.lines)))
            members.append(
                .init(
                    "confirm_within_seconds",
                    .integer(Int64(trial.endsAt.milliseconds(since: now) / 1_000))
                )
            )
        }
        if case .person(_, let address) = request.caller {
            members.append(.init("client_address", .string(address)))
        }
        return .object(members)
    }

    func changeList(_ request: AdminRequest) throws(AdminFailure) -> AdminValue {
        let scope = ListScope(
            role: try request.choice("role", of: Role.allCases, \.name),
            listener: try request.choice("listener", of: Listener.allCases, \.name)
        )
        guard scope.role == nil || scope.listener != .metrics else {
            throw .badArgument(
                """
                --role cannot be combined with --listener metrics, because metrics requests have \
                no user.
                """
            )
        }
        guard let edit = try request.choice("edit", of: ChangeList.Edit.allCases, { "\($0)" })
        else {
            throw .badArgument("The argument `edit` is required.")
        }
        let named = request.arguments["networks"]?.array ?? []
        guard edit == .clear ? named.isEmpty : (1...ChangeList.networksMax).contains(named.count)
        else {
            throw .badArgument(
                """
                Specify 1 to \(ChangeList.networksMax) networks. Only `warbler access clear` \
                takes no networks.
                """
            )
        }
        var networks: [IPNetwork] = []
        for one in named { networks.append(try IPNetwork(one.string ?? "")) }
        let author = try origin(of: request)
        let change = ChangeList(scope, edit, Networks(networks), by: author)
        guard try submit(.changeList(change), to: .control) == ChangeList.onTrial, let author else {
            let summary = try latestLists()[scope].summary
            return [
                "scope": .string(scope.name), "summary": .string(summary),
                "pending_confirmation": false,
            ]
        }
        let warning = """
            This change locks you out, because it blocks your address \(author.address). It will \
            be reverted in 60 seconds unless you run `warbler access confirm` from an allowed \
            address.
            """
        return [
            "scope": .string(scope.name), "pending_confirmation": true, "warning": .string(warning),
        ]
    }

    func confirmList(_ request: AdminRequest) throws(AdminFailure) -> AdminValue {
        guard let origin = try origin(of: request) else {
            throw .badArgument(
                """
                A change cannot be confirmed on the local admin socket. Confirm it after `warbler \
                login`, or repeat the change here, where it needs no confirmation.
                """
            )
        }
        _ = try submit(.confirmList(ConfirmList(by: origin)), to: .control)
        return ["confirmed": true]
    }

    /// Which list keeps a role from an action at an address; nil where none does.
    func list(
        keeping role: Role,
        from action: AccessAction,
        at address: String
    ) throws(AdminFailure) -> String? {
        let listener: Listener = if case .roles = action.grant { .admin } else { .client }
        let known = action.grant == .anybody ? nil : role
        return try latestLists().refusing(
            IPNetwork(address),
            as: known,
            at: listener,
            now: gateway.time
        )?.name
    }

    private func latestLists() throws(AdminFailure) -> AccessLists {
        try waiting { [gateway] in try await gateway.reading.latestLists() }
    }

    private func origin(of request: AdminRequest) throws(AdminFailure) -> Origin? {
        guard case .person(let user, let address) = request.caller else { return nil }
        return Origin(gateway.role(of: UserID(trusted: user)), from: try IPNetwork(address))
    }
}

extension AdminRequest {
    /// Nil where it is left out.
    fileprivate func choice<Value>(
        _ argument: String,
        of all: [Value],
        _ name: (Value) -> String
    ) throws(AdminFailure) -> Value? {
        guard let given = arguments[argument], given != .null else { return nil }
        guard let found = all.first(where: { name($0) == given.string }) else {
            throw .badArgument(
                "Invalid \(argument). Use one of: \(all.map(name).joined(separator: ", "))."
            )
        }
        return found
    }
}

extension IPNetwork {
    fileprivate init(_ text: String) throws(AdminFailure) {
        guard let network = IPNetwork(text) else {
            throw .badArgument(
                """
                \(text.prefix(64)) is not a valid IP address or network. Write a network as its \
                first address and prefix length, such as 10.1.0.0/16.
                """
            )
        }
        self = network
    }
}

extension AccessList {
    fileprivate var lines: [AdminValue] {
        func line(_ rule: String, _ network: String) -> AdminValue {
            ["scope": .string(scope.name), "rule": .string(rule), "network": .string(network)]
        }
        let allowing =
            allowed.map { $0.all.isEmpty ? ["none"] : $0.all.map(\.description) } ?? []
        return allowing.map { line("allow", $0) } + denied.all.map { line("deny", $0.description) }
    }
}
