import AdminProtocol
import Homeserver
import Localization
import MatrixModel
import WebUI

/// The actions that invite users and change their accounts.
extension ConsoleAction {
    static let inviteUser = ConsoleAction(
        "users/invite",
        Text("Invite user"),
        command: \.userInvite,
        back: { $0.url("users/invitations") }
    ) { c in
        let groups = try c.run(\.groupList).groups.filter { $0.source == "local" }.map {
            ($0.name, $0.name)
        }
        return ActionForm(
            summary: c.t(
                "You receive a link to send to the new user, who opens it to choose a password."
            ),
            fields: [
                c.textField(
                    "name",
                    c.t("Username"),
                    hint: c.t(
                        "For example, anna becomes @anna:\(c.serverName). The name cannot be changed later."
                    ),
                    isRequired: true
                ),
                c.textField(
                    "email",
                    c.t("Email address"),
                    hint: c.t(
                        "Optional. If email is set up, the server sends the link to this address."
                    ),
                    type: "email"
                ),
                c.emailLanguageField,
                c.selectField("group", c.t("Group"), [("", c.t("No group"))] + groups),
                c.selectField(
                    "role",
                    c.roleLabel,
                    c.holder.role.manageableRoles.map { ($0.name, c.name(of: $0)) },
                    selected: "user"
                ),
                c.kindFields(selected: .staff),
                try c.regionField(),
            ]
        )
    } perform: { c in
        let name = try c.required("name")
        var request = UserInviteRequest(name: name, role: c["role"])
        // The default also suits bots.
        if c.requestedKind != .staff { request.kind = c.requestedKind }
        request.expires = c.startOfDay("expires")
        (request.email, request.language) = (c["email"], c["language"])
        request.region = c["region"]
        request.groups = c["group"].map { [$0] }
        return try c.run(\.userInvite, request).result {
            .secret(
                $0.emailed == true
                    ? c.t(
                        "The invitation is being sent to \(request.email ?? ""). You can also pass on this link yourself."
                    )
                    : c.t(
                        "Send this link to \(name). It works once and expires in \($0.validDays) days."
                    ),
                label: c.t("Invitation link"),
                value: $0.link
            )
        }
    }

    static let revokeInvitation = ConsoleAction(
        "users/revoke-invitation",
        Text("Revoke invitation"),
        command: \.invitationRevoke,
        isDestructive: true,
        back: { $0.url("users/invitations") }
    ) { c in
        let name = try c.required("name")
        return ActionForm(
            summary: c.t("The invitation link for \(name) will stop working.")
        )
    } perform: { c in
        let name = try c.run(\.invitationRevoke, NameRequest(name: c.required("name"))).id
        return .done(
            c.t("The invitation for \(name) has been revoked.")
        )
    }

    static let assignRole = ConsoleAction(
        "users/role",
        Text("Change role"),
        command: \.roleAssign,
        back: toUser
    ) { c in
        let user = try c.requestedUser().summary
        let roles = c.holder.role.manageableRoles
        return ActionForm(
            summary: c.t("Choose the new role of \(user.userID)."),
            details: c.identity(of: user),
            fields: [
                c.selectField(
                    "role",
                    c.t("New role"),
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
                c.t("\($0.userID) now has the role \(role).")
            )
        }
    }

    static let endSessions = ConsoleAction(
        "users/sign-out",
        Text("Sign out user"),
        command: \.userLogout,
        isDestructive: true,
        back: toUser
    ) { c in
        let user = try c.requestedUser()
        let name = user.summary.userID.raw
        let device = c["device"].map { id in user.devices.first { $0.id == id }?.name ?? id }
        let scope =
            device.map {
                c.t("\(name) will be signed out on the device “\($0)”.")
            }
            ?? c.t("\(name) will be signed out on all devices.")
        let effect = c.t(
            " The user can sign in again, but may need their recovery key to read old encrypted messages."
        )
        return ActionForm(summary: scope + effect, details: c.identity(of: user.summary))
    } perform: { c in
        let request = UserLogoutRequest(name: try c.required("name"), device: c["device"])
        let result = try c.run(\.userLogout, request)
        let (name, count) = (result.userID.raw, c.number(result.devicesRemoved))
        return .done(
            c.t("Devices of \(name) that were signed out: \(count).")
        )
    }

    static func toUser(_ c: ConsoleContext) -> String {
        c["name"].map { c.url("users/show", ["name": $0]) } ?? c.url("users")
    }
}

extension ConsoleContext {
    /// Returns the choice of a new account's region, or nothing if the cluster has no regions.
    fileprivate func regionField() throws -> HTML {
        guard can(\.clusterStatus),
            let regions = try run(\.clusterStatus, ClusterStatusRequest(quick: true)).regions
        else { return "" }
        return selectField(
            "region",
            t("Region"),
            [("", t("Automatic"))] + regions.map { ($0.name, $0.name) },
            hint: t("The region cannot be changed later.")
        )
    }

    var emailLanguageField: HTML {
        let languages = PageLanguage.allCases.map { ($0.rawValue, $0.name) }
        return selectField(
            "language",
            t("Language of the email"),
            [("", t("Default language"))] + languages
        )
    }

    var ownAccountAdvice: String {
        t(
            "This is your own account. Change your password and two-factor authentication in My account. Only another administrator can reset or restrict it here."
        )
    }

    /// Returns the requested account, for an action that would lock users out of their own account.
    ///
    /// - Throws: `AdminFailure` if the account is the user's own.
    func otherUserDetails() throws -> UserResponse {
        let user = try requestedUser()
        guard !isOwnAccount(user) else { throw AdminFailure.badArgument(ownAccountAdvice) }
        return user
    }

    func otherUser() throws -> UserSummary { try otherUserDetails().summary }

    /// Returns the facts by which an administrator recognises an account on a confirmation page.
    func identity(of user: UserSummary) -> HTML {
        facts([
            (userLabel, titled("\(user.userID.raw)", user.displayName ?? "")),
            (roleLabel, roleName(user.role)), (statusLabel, status(of: user)),
        ])
    }
}

/// The display and the form fields of the kind of an account.
extension ConsoleContext {
    var requestedKind: UserKind? { self["kind"].flatMap { UserKind(rawValue: $0) } }

    var kindOptions: [(String, String)] { UserKind.allCases.map { ($0.rawValue, title(of: $0)) } }

    private func title(of kind: UserKind) -> String {
        switch kind {
        case .staff: t("Staff")
        case .external: t("External")
        case .other: t("Other")
        }
    }

    func kind(_ kind: UserKind?, until end: Int64?) -> HTML {
        let label = title(of: kind ?? .other)
        guard let end else { return "\(label)" }
        return "\(badge(label, .warning))\(hint(t("Until \(time(end))")))"
    }

    func kindFields(selected: UserKind) -> HTML {
        let kind = selectField(
            "kind",
            t("Kind"),
            kindOptions,
            selected: selected.rawValue,
            hint: t(
                "Only staff belong to all-staff. An external account finds only its own rooms and their members."
            )
        )
        let expiry = textField(
            "expires",
            t("Expiry date"),
            hint: t("Only for external accounts. Access ends at the start of this day."),
            type: "date"
        )
        return "\(kind)\(expiry)"
    }
}
