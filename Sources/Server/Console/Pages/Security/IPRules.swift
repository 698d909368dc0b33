import AdminDefinitions
import Homeserver
import WebUI

extension ConsolePage {
    /// The IP allowlists and denylists, and any change that waits for confirmation.
    static let ipRules = ConsolePage(
        "security/ip-rules",
        Text("IP rules", "IP-Regeln", "IP 规则"),
        isAllowed: { $0.can(\.accessList) }
    ) { c in
        let list = try c.run(\.accessList)
        let page = c.page(of: list.rules)
        let table = c.ruleTable(
            page.items,
            isEditable: true,
            empty: c.empty(
                c.t("No IP rules", "Keine IP-Regeln", "没有 IP 规则"),
                c.t(
                    "The server accepts requests from every address.",
                    "Der Server nimmt Anfragen von jeder Adresse an.",
                    "服务器接受来自任何地址的请求。"
                ),
                icon: .security
            )
        )
        let address = list.clientAddress ?? ""
        let card = c.card(
            c.t("IP rules", "IP-Regeln", "IP 规则"),
            c.t(
                "Once you add an allow rule, all addresses that are not allowed are blocked for that traffic and role. Deny rules take precedence. Your address is \(address).",
                "Sobald Sie eine Erlaubnisregel hinzufügen, sind alle nicht erlaubten Adressen für diesen Verkehr und diese Rolle gesperrt. Sperrregeln haben Vorrang. Ihre Adresse ist \(address).",
                "添加允许规则后，对于相应的流量和角色，所有未被允许的地址都会被阻止。拒绝规则优先。您的地址是 \(address)。"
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
        Text("Add IP rule", "IP-Regel hinzufügen", "添加 IP 规则"),
        command: \.accessChange,
        back: toIPRules
    ) { c in
        let edit = c.selectField(
            "edit",
            c.ruleLabel,
            [
                ("deny", c.t("Deny these networks", "Diese Netze sperren", "拒绝这些网络")),
                ("allow", c.t("Allow only these networks", "Nur diese Netze erlauben", "仅允许这些网络")),
            ]
        )
        let networks = c.textField(
            "networks",
            c.t("Networks", "Netze", "网络"),
            hint: c.t(
                "Separate addresses or networks with spaces. Your address is \(c.clientAddress).",
                "Trennen Sie Adressen oder Netze mit Leerzeichen. Ihre Adresse ist \(c.clientAddress).",
                "多个地址或网络请用空格分隔。您的地址是 \(c.clientAddress)。"
            ),
            placeholder: "203.0.113.0/24 2001:db8::/32",
            isRequired: true
        )
        return ActionForm(
            summary: c.t(
                "The rule applies on all nodes immediately. If it blocks you, the server reverts it after 60 seconds unless an owner confirms it from an allowed address.",
                "Die Regel gilt sofort auf allen Knoten. Wenn sie Sie aussperrt, nimmt der Server sie nach 60 Sekunden zurück, sofern kein Eigentümer sie von einer erlaubten Adresse aus bestätigt.",
                "规则将立即在所有节点上生效。如果该规则阻止了您，除非所有者从允许的地址确认，否则服务器会在 60 秒后撤销它。"
            ),
            fields: [edit, networks] + c.scopeFields
        )
    } perform: { c in
        try c.changeIPRules(c["edit"] == "allow" ? "allow" : "deny", c.required("networks"))
    }

    static let removeIPRule = ConsoleAction(
        "security/remove-ip-rule",
        Text("Remove rule", "Regel entfernen", "移除规则"),
        command: \.accessChange,
        isDestructive: true,
        back: toIPRules
    ) { c in
        let network = try c.required("networks")
        return ActionForm(
            summary: c.t(
                "The rule for \(network) will be removed. If it is the last allow rule, all addresses remain blocked; use “Clear rules” to allow every address again.",
                "Die Regel für \(network) wird entfernt. Ist es die letzte Erlaubnisregel, bleiben alle Adressen gesperrt. Mit „Regeln leeren“ erlauben Sie wieder jede Adresse.",
                "将移除 \(network) 的规则。如果这是最后一条允许规则，所有地址都将被阻止；如需重新允许所有地址，请使用“清空规则”。"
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
        Text("Clear rules", "Regeln leeren", "清空规则"),
        command: \.accessChange,
        isDestructive: true,
        back: toIPRules
    ) { c in
        ActionForm(
            summary: c.t(
                "All allow and deny rules with exactly this traffic and role will be removed. Other rules remain.",
                "Alle Erlaubnis- und Sperrregeln mit genau diesem Verkehr und dieser Rolle werden entfernt. Andere Regeln bleiben bestehen.",
                "将移除流量类型和角色与此完全相同的所有允许和拒绝规则。其他规则保持不变。"
            ),
            fields: c.scopeFields
        )
    } perform: { c in
        try c.changeIPRules("clear", "")
    }

    static let confirmIPRules = ConsoleAction(
        "security/confirm-ip-rules",
        Text("Keep change", "Änderung behalten", "保留更改"),
        command: \.accessConfirm,
        back: toIPRules
    ) { c in
        let pending = try c.run(\.accessList).pendingConfirmation ?? []
        return ActionForm(
            summary: c.t(
                "These rules will become permanent. They block the address from which they were made.",
                "Diese Regeln gelten dann dauerhaft. Sie sperren die Adresse, von der aus sie angelegt wurden.",
                "这些规则将永久生效。它们会阻止创建这些规则时所用的地址。"
            ),
            details: c.ruleTable(
                Array(pending.prefix(Int(ConsoleContext.rowsPerPage))),
                isEditable: false,
                empty: c.empty(c.t("No change is pending", "Keine Änderung offen", "没有待确认的更改"))
            )
        )
    } perform: { c in
        try c.run(\.accessConfirm)
        return .done(c.t("The change is permanent.", "Die Änderung gilt dauerhaft.", "更改已永久生效。"))
    }

    private static func toIPRules(_ c: ConsoleContext) -> String { c.url("security/ip-rules") }
}

extension ConsoleContext {
    fileprivate var ruleLabel: String { t("Rule", "Regel", "规则") }
    var trafficLabel: String { t("Traffic", "Verkehr", "流量类型") }
    var everyone: String { t("Everyone", "Alle", "所有人") }

    fileprivate func ruleRole(_ role: String?) -> HTML { role.map(roleName) ?? "\(everyone)" }

    func traffic(_ listener: String?) -> String {
        switch listener {
        case "client": t("Chat and login pages", "Chat und Anmeldeseiten", "聊天和登录页面")
        case "admin":
            t("Console, API and remote CLI", "Konsole, API und Remote-CLI", "控制台、API 和远程命令行")
        case "metrics": t("Metrics", "Metriken", "监控指标")
        default: listener ?? t("All traffic", "Gesamter Verkehr", "所有流量")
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
                isEmptyList ? "\(t("No address", "Keine Adresse", "无任何地址"))" : code(rule.network),
                rule.rule == "allow"
                    ? badge(t("Allow", "Erlauben", "允许"), .good)
                    : badge(t("Deny", "Sperren", "拒绝"), .bad),
                "\(traffic(listener))", ruleRole(role),
                button(
                    isEmptyList ? .clearIPRules : .removeIPRule,
                    ["networks": rule.network, "role": role, "listener": listener],
                    label: t("Remove", "Entfernen", "移除")
                ),
            ]
        }
        let headings = [t("Network", "Netz", "网络"), ruleLabel, trafficLabel, roleLabel]
        return table(headings + (isEditable ? [""] : []), rows, empty: empty)
    }

    fileprivate func pendingChange(in list: AccessListResponse) -> HTML {
        guard let seconds = list.confirmWithinSeconds else { return "" }
        let text = t(
            "It blocks its author’s address. The server reverts it in \(seconds) seconds unless an owner keeps it.",
            "Sie sperrt die Adresse ihres Urhebers. Der Server nimmt sie in \(seconds) Sekunden zurück, sofern kein Eigentümer sie behält.",
            "该更改阻止了操作者自己的地址。除非所有者选择保留，否则服务器将在 \(seconds) 秒后撤销它。"
        )
        return notice(
            .warning,
            t("A change needs confirmation", "Eine Änderung muss bestätigt werden", "有一项更改需要确认"),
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
        let changed = t(
            "The IP rules have been changed.",
            "Die IP-Regeln wurden geändert.",
            "IP 规则已更改。"
        )
        guard try run(\.accessChange, request).pendingConfirmation else { return .done(changed) }
        let text = t(
            "The server reverts the change in 60 seconds. To keep it, an owner must open IP rules from an allowed address and select “Keep change”.",
            "Der Server nimmt die Änderung in 60 Sekunden zurück. Um sie zu behalten, muss ein Eigentümer die IP-Regeln von einer erlaubten Adresse öffnen und „Änderung behalten“ wählen.",
            "服务器将在 60 秒后撤销此更改。如需保留，所有者须从允许的地址打开“IP 规则”并选择“保留更改”。"
        )
        let title = t(
            "This change blocks your address \(clientAddress)",
            "Diese Änderung sperrt Ihre Adresse \(clientAddress)",
            "此更改阻止了您的地址 \(clientAddress)"
        )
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
