import AdminProtocol
import Homeserver
import Localization
import WebUI

extension ConsolePage {
    /// The service tokens that the user may see.
    static let serviceTokens = ConsolePage(
        "security/tokens",
        Text("Tokens"),
        guide: "Administer#service-tokens",
        isAllowed: { $0.can(\.tokenList) }
    ) { c in
        let page = c.page(of: try c.run(\.tokenList).tokens)
        let rows = page.items.map { token -> [HTML] in
            [
                c.titled("<bdi>\(token.name)</bdi>", token.createdBy), c.role(of: token),
                c.state(of: token), "\(c.time(token.expiresAt))",
                c.button(.revokeToken, ["id": token.id], label: c.revokeLabel),
            ]
        }
        let table = c.table(
            [
                c.t("Name and creator"), c.roleLabel, c.statusLabel,
                c.expiresLabel, "",
            ],
            rows,
            empty: c.empty(
                c.t("No service tokens"),
                c.t("Create one for each script that needs access.")
            )
        )
        let card = c.card(
            c.t("Service tokens"),
            c.t("A service token lets a script use the admin API in the name of its creator."),
            actions: [c.button(.createToken, isPrimary: true)],
            "\(table)\(page.pager)"
        )
        return "\(c.securityHeader)\(card)"
    }
}

extension ConsoleAction {
    static let createToken = ConsoleAction(
        "security/create-token",
        Text("Create token"),
        command: \.tokenCreate,
        back: { $0.url("security/tokens") }
    ) { c in
        let roles = Role.allCases.filter { $0.isPrivileged && c.holder.role.includes($0) }
        let scim = c.holder.role == .owner ? [(ServiceTokenRow.scimRoleName, c.scimLabel)] : []
        let lifetimes = [7, 30, 90, 365].map {
            ("\($0)d", c.t("\($0) days"))
        }
        return ActionForm(
            summary: c.t(
                "The token acts in your name, with the permissions of the role that you choose. It stops working if you lose your role."
            ),
            fields: [
                c.textField(
                    "name",
                    c.t("Name"),
                    placeholder: "monitoring",
                    isRequired: true
                ),
                c.selectField(
                    "role",
                    c.roleLabel,
                    roles.reversed().map { ($0.name, c.name(of: $0)) } + scim
                ),
                c.selectField(
                    "lifetime",
                    c.t("Valid for"),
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
            c.t("The token “\(request.name)” is valid until \(end)."),
            label: c.t("Service token"),
            value: token.token
        )
    }

    static let revokeToken = ConsoleAction(
        "security/revoke-token",
        Text("Revoke token"),
        command: \.tokenRevoke,
        isDestructive: true,
        back: { $0.url("security/tokens") }
    ) { c in
        let id = try c.required("id")
        guard let token = try c.run(\.tokenList).tokens.first(where: { $0.id == id }) else {
            throw AdminFailure.badArgument(
                c.t("This token does not exist.")
            )
        }
        return ActionForm(
            summary: c.t(
                "The token “\(token.name)” of \(token.createdBy) will stop working immediately."
            ),
            details: c.facts([
                (c.roleLabel, c.role(of: token)),
                (c.createdLabel, "\(c.time(token.createdAt))"),
            ])
        )
    } perform: { c in
        try c.run(\.tokenRevoke, IDRequest(id: c.required("id")))
        return .done(c.t("The token has been revoked."))
    }
}

extension ConsoleContext {
    fileprivate var scimLabel: String { t("SCIM provisioning") }

    fileprivate func role(of token: ServiceTokenSummary) -> HTML {
        token.role == ServiceTokenRow.scimRoleName ? "\(scimLabel)" : roleName(token.role)
    }

    fileprivate func state(of token: ServiceTokenSummary) -> HTML {
        switch token.state {
        case .active: badge(t("Active", context: "service tokens"), .good)
        case .suspended: badge(t("Suspended"), .warning)
        case .ended: badge(t("Ended", context: "service tokens"))
        }
    }
}
