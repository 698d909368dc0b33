import AdminDefinitions
import Homeserver
import MatrixModel
import WebUI

extension ConsolePage {
    /// One account, with its sign-in methods and devices.
    static let user = ConsolePage(
        "users/show",
        Text("User", "Benutzer", "用户"),
        isAllowed: { $0.can(\.userShow) }
    ) { c in
        let user = try c.requestedUser()
        let view = UserDetails(c: c, user: user)
        let header = c.header(
            user.summary.displayName ?? user.summary.userID,
            user.summary.displayName == nil ? "" : user.summary.userID,
            parent: (c.t("Users", "Benutzer", "用户"), c.url("users")),
            actions: view.links
        )
        return
            "\(header)\(c.columns([view.account, view.signIn]))\(view.devices)\(view.restrictions)"
    }
}

extension ConsoleContext {
    /// Returns the account that the parameter `name` identifies.
    func requestedUser() throws -> UserResponse {
        try run(\.userShow, NameRequest(name: required("name")))
    }

    func isOwnAccount(_ user: UserResponse) -> Bool { user.summary.userID == holder.userID.raw }
}

/// The cards of the page of one account.
private struct UserDetails {
    let c: ConsoleContext
    let user: UserResponse

    private var name: String { user.summary.userID }

    private func button(_ action: ConsoleAction, label: String? = nil) -> HTML {
        user.summary.deactivated
            ? "" : c.button(action, ["name": name], on: Role(name: user.summary.role), label: label)
    }

    var links: [HTML] {
        let files = c.linkButton(
            c.t("Uploaded files", "Hochgeladene Dateien", "上传的文件"),
            c.url("rooms/media", ["name": name])
        )
        let audit = c.linkButton(
            c.t("Audit entries", "Audit-Einträge", "审计记录"),
            c.url("audit", ["user": name])
        )
        return [c.can(\.mediaList) ? files : "", c.can(\.auditList) ? audit : ""]
    }

    var account: HTML {
        c.card(
            c.t("Account", "Konto", "账户"),
            actions: [button(.assignRole)],
            c.facts([
                (c.statusLabel, c.status(of: user.summary)),
                (c.roleLabel, c.roleName(user.summary.role)),
                (c.createdLabel, "\(c.time(user.summary.createdAt))"),
                (c.t("Rooms", "Räume", "房间"), "\(c.number(user.roomsJoined))"),
                (c.t("Single sign-on", "Single Sign-on", "单点登录"), c.list(user.linkedIdentities)),
            ])
        )
    }

    var signIn: HTML {
        c.card(
            c.t("Sign-in", "Anmeldung", "登录"),
            actions: [c.isOwnAccount(user) ? "" : button(.recoverUser)],
            c.facts([
                (c.t("Two-factor", "Zweiter Faktor", "双重验证"), c.mfaBadge(user.summary.mfaEnabled)),
                (
                    c.t("Authenticator app", "Authenticator-App", "身份验证器应用"),
                    c.yesOrNo(user.authenticatorApp)
                ),
                (c.t("Passkeys", "Passkeys", "通行密钥"), "\(c.number(user.passkeys))"),
                (
                    c.t("Recovery codes", "Wiederherstellungs\u{AD}codes", "恢复代码"),
                    "\(c.number(user.recoveryCodes))"
                ),
                (c.t("App passwords", "App-Passwörter", "应用专用密码"), c.list(user.appPasswords)),
            ])
        )
    }

    var devices: HTML {
        let page = c.page(of: user.devices.sorted { $0.lastUsedAt > $1.lastUsedAt })
        let rows = page.items.map { device -> [HTML] in
            [
                c.titled(
                    "<bdi>\(device.name ?? device.id)</bdi>",
                    device.name == nil ? "" : device.id
                ),
                "\(c.time(device.createdAt))", "\(c.time(device.lastUsedAt))",
                c.button(
                    .endSessions,
                    ["name": name, "device": device.id],
                    on: Role(name: user.summary.role),
                    label: c.t("Sign out", "Abmelden", "退出登录")
                ),
            ]
        }
        let table = c.table(
            [
                c.t("Device", "Gerät", "设备"), c.t("Signed in", "Angemeldet", "登录时间"),
                c.t("Last used around", "Zuletzt benutzt um", "最近使用（大约）"), "",
            ],
            rows,
            empty: c.empty(
                c.t("No devices", "Keine Geräte", "没有设备"),
                c.t(
                    "The user is not signed in to any Matrix app.",
                    "Der Benutzer ist in keiner Matrix-App angemeldet.",
                    "该用户未登录任何 Matrix 应用。"
                )
            )
        )
        return c.card(
            c.t("Devices", "Geräte", "设备"),
            actions: [
                button(
                    .endSessions,
                    label: c.t("Sign out all devices", "Alle Geräte abmelden", "退出所有设备")
                )
            ],
            "\(table)\(page.pager)"
        )
    }

    var restrictions: HTML {
        guard !c.isOwnAccount(user) else { return c.notice(.information, c.ownAccountAdvice) }
        let buttons = c.buttons([
            button(user.summary.locked ? .unlockUser : .lockUser),
            button(user.summary.suspended ? .unsuspendUser : .suspendUser),
        ])
        let deactivate = c.buttons([button(.deactivateUser)])
        guard !buttons.text.isEmpty || !deactivate.text.isEmpty else { return "" }
        let note = c.hint(
            c.t("Deactivation is permanent.", "Die Deaktivierung ist endgültig.", "停用后无法恢复。")
        )
        let permanent: HTML =
            deactivate.text.isEmpty ? "" : "<div class=\"submit\">\(deactivate)\(note)</div>"
        return c.card(
            c.t("Restrict access", "Zugriff einschränken", "限制访问"),
            c.t(
                "A locked user can do nothing, and a suspended user can only read. Locking and suspension can be undone.",
                "Ein gesperrter Benutzer kann nichts tun, ein eingeschränkter nur lesen. Beides lässt sich rückgängig machen.",
                "被锁定的用户无法进行任何操作，被暂停的用户只能阅读。锁定和暂停均可撤销。"
            ),
            "\(buttons)\(permanent)"
        )
    }
}
