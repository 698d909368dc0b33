import AdminProtocol
import Homeserver
import Localization
import WebUI

extension ConsolePage {
    /// The IP allowlists and denylists, and any change that waits for confirmation.
    static let ipRules = ConsolePage(
        "security/ip-rules",
        Text("IP rules"),
        guide: "Security#restrict-ip-addresses",
        isAllowed: { $0.can(\.accessList) }
    ) { c in
        let list = try c.run(\.accessList)
        let page = c.page(of: list.rules)
        let table = c.ruleTable(
            page.items,
            isEditable: true,
            empty: c.empty(
                c.t("No IP rules"),
                c.t("The server accepts requests from every address."),
                icon: .security
            )
        )
        let address = list.clientAddress ?? ""
        let card = c.card(
            c.t("IP rules"),
            c.t(
                "Once you add an allow rule, all addresses that are not allowed are blocked for that traffic and role. Deny rules take precedence. Your address is \(address)."
            ),
            actions: [
                list.rules.isEmpty ? "" : c.button(.clearIPRules),
                c.button(.addIPRule, isPrimary: true),
            ],
            "\(table)\(page.pager)"
        )
        return "\(c.securityHeader)\(c.pendingChange(in: list))\(card)"
    }
}

extension ConsoleAction {
    static let addIPRule = ConsoleAction(
        "security/add-ip-rule",
        Text("Add IP rule"),
        command: \.accessChange,
        back: toIPRules
    ) { c in
        let edit = c.selectField(
            "edit",
            c.ruleLabel,
            [
                ("deny", c.t("Deny these networks")),
                ("allow", c.t("Allow only these networks")),
            ]
        )
        let networks = c.textField(
            "networks",
            c.t("Networks"),
            hint: c.t(
                "Separate addresses or networks with spaces. Your address is \(c.clientAddress)."
            ),
            placeholder: "203.0.113.0/24 2001:db8::/32",
            isRequired: true
        )
        return ActionForm(
            summary: c.t(
                "The rule applies on all nodes immediately. If it blocks you, the server reverts it after 60 seconds unless an owner confirms it from an allowed address."
            ),
            fields: [edit, networks] + c.scopeFields
        )
    } perform: { c in
        try c.changeIPRules(c["edit"] == "allow" ? "allow" : "deny", c.required("networks"))
    }

    static let removeIPRule = ConsoleAction(
        "security/remove-ip-rule",
        Text("Remove rule"),
        command: \.accessChange,
        isDestructive: true,
        back: toIPRules
    ) { c in
        let network = try c.required("networks")
        return ActionForm(
            summary: c.t(
                "The rule for \(network) will be removed. If it is the last allow rule, all addresses remain blocked; use “Clear rules” to allow every address again."
            ),
            details: c.facts([
                (c.trafficLabel, "\(c.traffic(c["listener"]))"),
                (c.roleLabel, c.ruleRole(c["role"])),
            ])
        )
    } perform: { c in
        try c.changeIPRules("remove", c.required("networks"))
    }

    static let clearIPRules = ConsoleAction(
        "security/clear-ip-rules",
        Text("Clear rules"),
        command: \.accessChange,
        isDestructive: true,
        back: toIPRules
    ) { c in
        ActionForm(
            summary: c.t(
                "All allow and deny rules with exactly this traffic and role will be removed. Other rules remain."
            ),
            fields: c.scopeFields
        )
    } perform: { c in
        try c.changeIPRules("clear", "")
    }

    static let confirmIPRules = ConsoleAction(
        "security/confirm-ip-rules",
        Text("Keep change"),
        command: \.accessConfirm,
        back: toIPRules
    ) { c in
        let pending = try c.run(\.accessList).pendingConfirmation ?? []
        return ActionForm(
            summary: c.t(
                "These rules will become permanent. They block the address from which they were made."
            ),
            details: c.ruleTable(
                Array(pending.prefix(Int(ConsoleContext.rowsPerPage))),
                isEditable: false,
                empty: c.empty(c.t("No change is pending"))
            )
        )
    } perform: { c in
        try c.run(\.accessConfirm)
        return .done(c.t("The change is permanent."))
    }

    private static func toIPRules(_ c: ConsoleContext) -> String { c.url("security/ip-rules") }
}

extension ConsoleContext {
    fileprivate var ruleLabel: String { t("Rule") }
    var trafficLabel: String { t("Traffic") }
    var everyone: String { t("Everyone") }

    fileprivate func ruleRole(_ role: String?) -> HTML { role.map(roleName) ?? "\(everyone)" }

    func traffic(_ listener: String?) -> String {
        switch listener {
        case "client": t("Chat and login pages")
        case "admin":
            t("Console, API and remote CLI")
        case "metrics": t("Metrics")
        default: listener ?? t("All traffic")
        }
    }

    fileprivate var scopeFields: [HTML] {
        let listeners = [("", traffic(nil))] + Listener.allCases.map { ($0.name, traffic($0.name)) }
        let roles = [("", everyone)] + Role.allCases.map { ($0.name, name(of: $0)) }
        return [
            selectField("listener", trafficLabel, listeners), selectField("role", roleLabel, roles),
        ]
    }

    fileprivate func ruleTable(_ rules: [IPRuleSummary], isEditable: Bool, empty: HTML) -> HTML {
        let rows = rules.map { rule -> [HTML] in
            let (role, listener) = (rule.scopePart("role"), rule.scopePart("listener"))
            // The network `none` stands for an allowlist without entries.
            let isEmptyList = rule.network == "none"
            return [
                isEmptyList ? "\(t("No address"))" : code(rule.network),
                rule.rule == "allow"
                    ? badge(t("Allow"), .good)
                    : badge(t("Deny", context: "IP rule"), .bad),
                "\(traffic(listener))", ruleRole(role),
                button(
                    isEmptyList ? .clearIPRules : .removeIPRule,
                    ["networks": rule.network, "role": role, "listener": listener],
                    label: t("Remove")
                ),
            ]
        }
        let headings = [t("Network"), ruleLabel, trafficLabel, roleLabel]
        return table(headings + (isEditable ? [""] : []), rows, empty: empty)
    }

    fileprivate func pendingChange(in list: AccessListResponse) -> HTML {
        guard let seconds = list.confirmWithinSeconds else { return "" }
        let text = t(
            "It blocks its author’s address. The server reverts it in \(seconds) seconds unless an owner keeps it."
        )
        return notice(
            .warning,
            t("A change needs confirmation"),
            "<p>\(text)</p>\(buttons([button(.confirmIPRules, isPrimary: true)]))"
        )
    }

    fileprivate func changeIPRules(_ edit: String, _ networks: String) throws -> ActionResult {
        let request = AccessChangeRequest(
            edit: edit,
            networks: networks.split { $0.isWhitespace || $0 == "," }.map { String($0) },
            role: self["role"],
            listener: self["listener"]
        )
        let changed = t("The IP rules have been changed.")
        guard try run(\.accessChange, request).pendingConfirmation else { return .done(changed) }
        let text = t(
            "The server reverts the change in 60 seconds. To keep it, an owner must open IP rules from an allowed address and select “Keep change”."
        )
        let title = t("This change blocks your address \(clientAddress)")
        return .done(changed, details: notice(.warning, title, "<p>\(text)</p>"))
    }
}

extension IPRuleSummary {
    /// Returns one value of a scope such as `role=any listener=admin`, or nil for `any`.
    fileprivate func scopePart(_ name: String) -> String? {
        let value = scope.split(separator: " ").first { $0.hasPrefix(name + "=") }?
            .dropFirst(name.count + 1)
        return value == "any" ? nil : value.map { String($0) }
    }
}
