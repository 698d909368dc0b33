import AdminDefinitions
import AdminProtocol
import Homeserver
import WebUI

/// The actions that invite users and change their accounts.
extension ConsoleAction {
    static let inviteUser = ConsoleAction(
        "users/invite",
        Text("Invite user", "Benutzer einladen", "邀请用户"),
        command: \.userInvite,
        back: { $0.url("users/invitations") }
    ) { c in
        ActionForm(
            summary: c.t(
                "You receive a link to send to the new user, who opens it to choose a password.",
                "Sie erhalten einen Link für den neuen Benutzer, der damit ein Passwort wählt.",
                "您将获得一个链接，新用户打开该链接即可设置密码。"
            ),
            fields: [
                c.textField(
                    "name",
                    c.t("Username", "Benutzername", "用户名"),
                    hint: c.t(
                        "For example, anna becomes @anna:\(c.serverName). The name cannot be changed later.",
                        "Aus anna wird zum Beispiel @anna:\(c.serverName). Der Name lässt sich später nicht ändern.",
                        "例如 anna 将成为 @anna:\(c.serverName)。用户名以后无法更改。"
                    ),
                    isRequired: true
                )
            ]
        )
    } perform: { c in
        let name = try c.required("name")
        return try c.run(\.userInvite, UserInviteRequest(name: name)).result {
            .secret(
                c.t(
                    "Send this link to \(name). It works once and expires in \($0.validDays) days.",
                    "Senden Sie diesen Link an \(name). Er gilt einmal und läuft in \($0.validDays) Tagen ab.",
                    "请将此链接发送给 \(name)。链接仅可使用一次，\($0.validDays) 天后过期。"
                ),
                label: c.t("Invitation link", "Einladungslink", "邀请链接"),
                value: $0.link
            )
        }
    }

    static let revokeInvitation = ConsoleAction(
        "users/revoke-invitation",
        Text("Revoke invitation", "Einladung widerrufen", "撤销邀请"),
        command: \.invitationRevoke,
        isDestructive: true,
        back: { $0.url("users/invitations") }
    ) { c in
        let name = try c.required("name")
        return ActionForm(
            summary: c.t(
                "The invitation link for \(name) will stop working.",
                "Der Einladungslink für \(name) wird ungültig.",
                "\(name) 的邀请链接将失效。"
            )
        )
    } perform: { c in
        let name = try c.run(\.invitationRevoke, NameRequest(name: c.required("name"))).id
        return .done(
            c.t(
                "The invitation for \(name) has been revoked.",
                "Die Einladung für \(name) wurde widerrufen.",
                "已撤销 \(name) 的邀请。"
            )
        )
    }

    static let assignRole = ConsoleAction(
        "users/role",
        Text("Change role", "Rolle ändern", "更改角色"),
        command: \.roleAssign,
        back: toUser
    ) { c in
        let user = try c.requestedUser().summary
        let roles = c.holder.role.manageableRoles
        return ActionForm(
            summary: c.t(
                "Choose the new role of \(user.userID).",
                "Wählen Sie die neue Rolle von \(user.userID).",
                "请选择 \(user.userID) 的新角色。"
            ),
            details: c.identity(of: user),
            fields: [
                c.selectField(
                    "role",
                    c.t("New role", "Neue Rolle", "新角色"),
                    roles.map { ($0.name, c.name(of: $0)) },
                    selected: Role(name: user.role).map(roles.contains) == true ? user.role : "user"
                ),
                "<h2>\(c.legendTitle)</h2>", c.legend(of: roles),
            ]
        )
    } perform: { c in
        let request = try RoleAssignRequest(name: c.required("name"), role: c.required("role"))
        return try c.run(\.roleAssign, request).result {
            let role = Role(name: $0.role).map(c.name(of:)) ?? $0.role
            return .done(
                c.t(
                    "\($0.userID) now has the role \(role).",
                    "\($0.userID) hat jetzt die Rolle \(role).",
                    "\($0.userID) 的角色现为“\(role)”。"
                )
            )
        }
    }

    static let recoverUser = ConsoleAction(
        "users/reset",
        Text(
            "Reset password and two-factor",
            "Passwort und zweiten Faktor zurücksetzen",
            "重置密码和双重验证"
        ),
        command: \.userRecover,
        isDestructive: true,
        back: toUser
    ) { c in
        let user = try c.otherUser()
        return ActionForm(
            summary: c.t(
                "\(user.userID) will lose their password and two-factor authentication, and will be signed out everywhere. You receive a link with which the user signs in again.",
                "\(user.userID) verliert Passwort und Zwei-Faktor-Authentifizierung und wird überall abgemeldet. Sie erhalten einen Link, mit dem sich der Benutzer wieder anmeldet.",
                "\(user.userID) 的密码和双重验证将被移除，并在所有设备上退出登录。您将获得一个链接，供该用户重新登录。"
            ),
            details: c.identity(of: user)
        )
    } perform: { c in
        let name = try c.otherUser().userID
        // The console requires the login pages, and with them the response always has a link.
        return try c.run(\.userRecover, NameRequest(name: name)).result {
            .secret(
                c.t(
                    "Verify the identity of \(name), then send this link. It expires in one hour.",
                    "Prüfen Sie die Identität von \(name) und senden Sie dann diesen Link. Er läuft in einer Stunde ab.",
                    "请先核实 \(name) 的身份，再发送此链接。链接一小时后过期。"
                ),
                label: c.t("Recovery link", "Wiederherstellungslink", "恢复链接"),
                value: $0.link ?? ""
            )
        }
    }

    static let endSessions = ConsoleAction(
        "users/sign-out",
        Text("Sign out user", "Benutzer abmelden", "让用户退出登录"),
        command: \.userLogout,
        isDestructive: true,
        back: toUser
    ) { c in
        let user = try c.requestedUser()
        let name = user.summary.userID
        let device = c["device"].map { id in user.devices.first { $0.id == id }?.name ?? id }
        let scope =
            device.map {
                c.t(
                    "\(name) will be signed out on the device “\($0)”.",
                    "\(name) wird auf dem Gerät „\($0)“ abgemeldet.",
                    "\(name) 将在设备“\($0)”上退出登录。"
                )
            }
            ?? c.t(
                "\(name) will be signed out on all devices.",
                "\(name) wird auf allen Geräten abgemeldet.",
                "\(name) 将在所有设备上退出登录。"
            )
        let effect = c.t(
            " The user can sign in again, but may need their recovery key to read old encrypted messages.",
            " Eine neue Anmeldung ist möglich. Für alte verschlüsselte Nachrichten kann der Wiederherstellungsschlüssel nötig sein.",
            "该用户可以重新登录，但可能需要恢复密钥才能读取以前的加密消息。"
        )
        return ActionForm(summary: scope + effect, details: c.identity(of: user.summary))
    } perform: { c in
        let request = UserLogoutRequest(name: try c.required("name"), device: c["device"])
        let result = try c.run(\.userLogout, request)
        let (name, count) = (result.userID, c.number(result.devicesRemoved))
        return .done(
            c.t(
                "Devices of \(name) that were signed out: \(count).",
                "Abgemeldete Geräte von \(name): \(count).",
                "\(name) 已在 \(count) 台设备上退出登录。"
            )
        )
    }

    static func toUser(_ c: ConsoleContext) -> String {
        c["name"].map { c.url("users/show", ["name": $0]) } ?? c.url("users")
    }
}

extension ConsoleContext {
    var ownAccountAdvice: String {
        t(
            "This is your own account. Change your password and two-factor authentication in My account. Only another administrator can reset or restrict it here.",
            "Dies ist Ihr eigenes Konto. Ändern Sie Passwort und Zwei-Faktor-Authentifizierung unter „Mein Konto“. Nur ein anderer Administrator kann es hier zurücksetzen oder einschränken.",
            "这是您自己的账户。请在“我的账户”中更改密码和双重验证。只有其他管理员才能在此重置或限制该账户。"
        )
    }

    /// Returns the requested account, for an action that would lock users out of their own account.
    ///
    /// - Throws: `AdminFailure` if the account is the user's own.
    func otherUser() throws -> UserSummary {
        let user = try requestedUser()
        guard !isOwnAccount(user) else { throw AdminFailure.badArgument(ownAccountAdvice) }
        return user.summary
    }

    /// Returns the facts by which an administrator recognises an account on a confirmation page.
    func identity(of user: UserSummary) -> HTML {
        facts([
            (userLabel, titled("\(user.userID)", user.displayName ?? "")),
            (roleLabel, roleName(user.role)), (statusLabel, status(of: user)),
        ])
    }
}
