import AdminDefinitions
import AdminProtocol
import Homeserver
import WebUI

extension ConsolePage {
    /// The service tokens that the user may see.
    static let serviceTokens = ConsolePage(
        "security/tokens",
        Text("Tokens", "Token", "令牌"),
        isAllowed: { $0.can(\.tokenList) }
    ) { c in
        let page = c.page(of: try c.run(\.tokenList).tokens)
        let rows = page.items.map { token -> [HTML] in
            [
                c.titled("<bdi>\(token.name)</bdi>", token.createdBy), c.roleName(token.role),
                c.state(of: token), "\(c.time(token.expiresAt))",
                c.button(.revokeToken, ["id": token.id], label: c.revokeLabel),
            ]
        }
        let table = c.table(
            [
                c.t("Name and creator", "Name und Ersteller", "名称和创建者"), c.roleLabel, c.statusLabel,
                c.expiresLabel, "",
            ],
            rows,
            empty: c.empty(
                c.t("No service tokens", "Keine Dienst-Token", "没有服务令牌"),
                c.t(
                    "Create one for each script that needs access.",
                    "Erstellen Sie eines für jedes Skript, das Zugriff braucht.",
                    "请为每个需要访问的脚本创建一个令牌。"
                )
            )
        )
        let card = c.card(
            c.t("Service tokens", "Dienst-Token", "服务令牌"),
            c.t(
                "A service token lets a script use the admin API in the name of its creator.",
                "Mit einem Dienst-Token nutzt ein Skript die Admin-API im Namen des Erstellers.",
                "脚本可通过服务令牌以创建者的名义使用管理 API。"
            ),
            actions: [c.button(.createToken, isPrimary: true)],
            "\(table)\(page.pager)"
        )
        return "\(c.securityHeader)\(card)"
    }
}

extension ConsoleAction {
    static let createToken = ConsoleAction(
        "security/create-token",
        Text("Create token", "Token erstellen", "创建令牌"),
        command: \.tokenCreate,
        back: { $0.url("security/tokens") }
    ) { c in
        let roles = Role.allCases.filter { $0.isPrivileged && c.holder.role.includes($0) }
        let lifetimes = [7, 30, 90, 365].map {
            ("\($0)d", c.t("\($0) days", "\($0) Tage", "\($0) 天"))
        }
        return ActionForm(
            summary: c.t(
                "The token acts in your name, with the permissions of the role that you choose. It stops working if you lose your role.",
                "Das Token handelt in Ihrem Namen mit den Rechten der gewählten Rolle. Es wird ungültig, wenn Sie Ihre Rolle verlieren.",
                "令牌以您的名义操作，拥有所选角色的权限。如果您失去自己的角色，令牌将失效。"
            ),
            fields: [
                c.textField(
                    "name",
                    c.t("Name", "Name", "名称"),
                    placeholder: "monitoring",
                    isRequired: true
                ),
                c.selectField(
                    "role",
                    c.roleLabel,
                    roles.reversed().map { ($0.name, c.name(of: $0)) }
                ),
                c.selectField(
                    "lifetime",
                    c.t("Valid for", "Gültig für", "有效期"),
                    lifetimes,
                    selected: "30d"
                ),
                "<h2>\(c.legendTitle)</h2>", c.legend(of: roles.reversed()),
            ]
        )
    } perform: { c in
        let request = try ServiceTokenRequest(
            name: c.required("name"),
            role: c.required("role"),
            lifetime: c["lifetime"]
        )
        let token = try c.run(\.tokenCreate, request)
        let end = c.time(token.expiresAt)
        return .secret(
            c.t(
                "The token “\(request.name)” is valid until \(end).",
                "Das Token „\(request.name)“ gilt bis \(end).",
                "令牌“\(request.name)”有效期至 \(end)。"
            ),
            label: c.t("Service token", "Dienst-Token", "服务令牌"),
            value: token.token
        )
    }

    static let revokeToken = ConsoleAction(
        "security/revoke-token",
        Text("Revoke token", "Token widerrufen", "撤销令牌"),
        command: \.tokenRevoke,
        isDestructive: true,
        back: { $0.url("security/tokens") }
    ) { c in
        let id = try c.required("id")
        guard let token = try c.run(\.tokenList).tokens.first(where: { $0.id == id }) else {
            throw AdminFailure.badArgument(
                c.t("This token does not exist.", "Dieses Token existiert nicht.", "该令牌不存在。")
            )
        }
        return ActionForm(
            summary: c.t(
                "The token “\(token.name)” of \(token.createdBy) will stop working immediately.",
                "Das Token „\(token.name)“ von \(token.createdBy) wird sofort ungültig.",
                "\(token.createdBy) 的令牌“\(token.name)”将立即失效。"
            ),
            details: c.facts([
                (c.roleLabel, c.roleName(token.role)),
                (c.createdLabel, "\(c.time(token.createdAt))"),
            ])
        )
    } perform: { c in
        try c.run(\.tokenRevoke, IDRequest(id: c.required("id")))
        return .done(c.t("The token has been revoked.", "Das Token wurde widerrufen.", "令牌已撤销。"))
    }
}

extension ConsoleContext {
    fileprivate func state(of token: ServiceTokenSummary) -> HTML {
        switch token.state {
        case "active": badge(t("Active", "Aktiv", "有效"), .good)
        case "suspended": badge(t("Suspended", "Ausgesetzt", "已暂停"), .warning)
        default: badge(t("Ended", "Beendet", "已失效"))
        }
    }
}
