import AdminProtocol
import Configuration
import Gateway
import Homeserver
import Primitives
import Reading

/// From where who may come.
extension AdminCommands {
    func showLists(_ request: AdminRequest) throws(AdminFailure) -> AdminValue {
        let (lists, now) = (try latestLists(), gateway.time)
        var members = [AdminValue.Member("lists", .array(lists.settled.flatMap(\.lines)))]
        if let trial = lists.trial(at: now) {
            members.append(.init("on_trial", .array(trial.list.lines)))
            members.append(
                .init("trial_seconds_left", .integer(Int64((trial.endsAt - now) / 1_000)))
            )
        }
        if case .person(_, let address) = request.caller {
            members.append(.init("your_address", .string(address)))
        }
        return .object(members)
    }

    func changeList(_ request: AdminRequest) throws(AdminFailure) -> AdminValue {
        let scope = ListScope(
            role: try request.choice("role", of: Role.allCases, \.name),
            listener: try request.choice("listener", of: Listener.allCases, \.name)
        )
        guard scope.role == nil || scope.listener != .metrics else {
            throw .badArgument("nobody logs in for metrics: leave out the role")
        }
        guard let edit = try request.choice("edit", of: ChangeList.Edit.allCases, { "\($0)" })
        else {
            throw .badArgument("`edit` is missing")
        }
        let named = request.arguments["networks"]?.array ?? []
        guard edit == .clear ? named.isEmpty : (1...ChangeList.networksMax).contains(named.count)
        else {
            throw .badArgument("name 1 to \(ChangeList.networksMax) networks; none to clear a list")
        }
        var networks: [Network] = []
        for one in named { networks.append(try Network(one.string ?? "")) }
        let author = try origin(of: request)
        let change = ChangeList(scope, edit, Networks(networks), by: author)
        guard try submit(.changeList(change), to: .control) == ChangeList.onTrial, let author else {
            let summary = try latestLists()[scope].summary
            return ["list": .string(scope.name), "networks": .string(summary), "on_trial": false]
        }
        let warning = """
            This locks you out: you come from \(author.address). It ends in a minute, unless \
            `warbler access confirm` comes from an address that it lets in.
            """
        return ["list": .string(scope.name), "on_trial": true, "warning": .string(warning)]
    }

    func confirmList(_ request: AdminRequest) throws(AdminFailure) -> AdminValue {
        guard let origin = try origin(of: request) else {
            throw .badArgument(
                "the local socket comes in under no list: confirm after `warbler login`, or make the change here"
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
            Network(address),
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
        return Origin(gateway.role(of: user), from: try Network(address))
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
            throw .badArgument("`\(argument)` is one of \(all.map(name).joined(separator: ", "))")
        }
        return found
    }
}

extension Network {
    fileprivate init(_ text: String) throws(AdminFailure) {
        guard !text.contains("\0"), let range = AddressRange(text),
            let network = Network(range.bytes, prefixBits: range.prefixBits)
        else {
            throw .badArgument(
                "\(text.prefix(64)) is no network: write its first address and its length, as in 10.1.0.0/16"
            )
        }
        self = network
    }
}

extension AccessList {
    fileprivate var lines: [AdminValue] {
        func line(_ rule: String, _ network: String) -> AdminValue {
            ["list": .string(scope.name), "rule": .string(rule), "network": .string(network)]
        }
        let allowing =
            allowed.map { $0.all.isEmpty ? ["nowhere"] : $0.all.map(\.description) } ?? []
        return allowing.map { line("allow", $0) } + denied.all.map { line("deny", $0.description) }
    }
}
