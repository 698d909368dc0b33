import AdminProtocol
import Localization
import MatrixModel
import WebUI

/// The actions that edit and import accounts.
extension ConsoleAction {
    static let editUser = ConsoleAction(
        "users/edit",
        Text("Edit user"),
        command: \.userEdit,
        back: toUser
    ) { c in
        let user = try c.requestedUser().summary
        return ActionForm(
            summary: c.t("Change the details of \(user.userID)."),
            fields: [
                c.textField("display_name", c.t("Display name"), value: user.displayName ?? ""),
                c.textField(
                    "email",
                    c.t("Email address"),
                    hint: c.t("The user can sign in with this address."),
                    value: user.email ?? "",
                    type: "email"
                ),
            ],
            buttonLabel: "\(c.t("Save"))"
        )
    } perform: { c in
        let user = try c.requestedUser().summary
        // An unchanged address is omitted, because it would need an approval.
        let request = UserEditRequest(
            name: user.userID.raw,
            displayName: c["display_name"],
            email: c["email"] == user.email ? nil : c["email"] ?? ""
        )
        return try c.run(\.userEdit, request).result {
            .done(c.t("\($0.userID) has been updated."))
        }
    }

    static let changeKind = ConsoleAction(
        "users/kind",
        Text("Change kind or expiry"),
        command: \.userEdit,
        back: toUser
    ) { c in
        let user = try c.requestedUser().summary
        return ActionForm(
            summary: c.t("Change the details of \(user.userID)."),
            details: c.facts([(c.t("Kind"), c.kind(user.kind, until: user.expiresAt))]),
            fields: [c.kindFields(selected: user.kind ?? .other)],
            buttonLabel: "\(c.t("Save"))"
        )
    } perform: { c in
        var request = UserEditRequest(name: try c.required("name"), displayName: nil, email: nil)
        (request.kind, request.expires) = (c.requestedKind, c.startOfDay("expires"))
        return try c.run(\.userEdit, request).result {
            .done(c.t("\($0.userID) has been updated."))
        }
    }

    static let linkUser = ConsoleAction(
        "users/link",
        Text("Link identity"),
        command: \.userLink,
        back: toUser
    ) { c in
        let user = try c.requestedUser().summary
        return ActionForm(
            summary: c.t("The holder of this identity will be able to sign in as \(user.userID)."),
            details: c.identity(of: user),
            fields: [
                c.textField("provider", c.t("ID of the identity provider"), isRequired: true),
                c.textField("subject", c.t("Sign-on identifier"), isRequired: true),
            ]
        )
    } perform: { c in
        let request = try UserLinkRequest(
            name: c.required("name"),
            provider: c.required("provider"),
            subject: c.required("subject")
        )
        return try c.run(\.userLink, request).result {
            .done(c.t("\($0.userID) has been updated."))
        }
    }

    static let importUsers = ConsoleAction(
        "users/import",
        Text("Import users"),
        command: \.userImport
    ) { c in
        let example =
            "username,display_name,email,groups\nanna,Anna Berg,anna@example.org,Sales;Berlin"
        return ActionForm(
            summary: c.t(
                "Create and update accounts and groups from a file like this example. Each listed user leaves the local groups that the row does not name."
            ),
            details: "<pre class=\"command\">\(example)</pre>",
            fields: [
                c.fileField("csv", c.t("CSV file"), accept: ".csv,.txt"),
                c.textField(
                    "provider",
                    c.t("ID of the identity provider"),
                    hint: c.t(
                        "Needed only for the column sso_id, if several providers are configured."
                    )
                ),
                c.checkbox(
                    "allow",
                    c.t("Allow sign-in changes"),
                    hint: c.t(
                        "Also change the email address and sign-on identifier of accounts that are in use."
                    )
                ),
                c.checkbox("dry_run", c.t("Only check the file")),
            ],
            uploadsFile: true
        )
    } perform: { c in
        var request = UserImportRequest(
            csv: try c.required("csv"),
            provider: c["provider"],
            dryRun: c.isChecked("dry_run")
        )
        if c.isChecked("allow") { try request.allowSignInChanges { try c.run(\.userImport, $0) } }
        return try c.run(\.userImport, request).result { result in
            let counts: [(String, Int64)] = [
                (c.t("New accounts"), result.created),
                (c.t("Changed accounts"), result.updated),
                (c.t("Unchanged accounts"), result.unchanged),
                (c.t("New groups"), result.groupsCreated),
                (c.t("Additions to groups"), result.groupMembersAdded),
                (c.t("Removals from groups"), result.groupMembersRemoved),
            ]
            var facts: [(String, HTML)] = counts.map { ($0.0, "\(c.number($0.1))") }
            if let names = result.skipped { facts.append((c.t("Skipped accounts"), c.list(names))) }
            if let names = result.regionUnchanged {
                facts.append((c.t("Accounts that keep their region"), c.list(names)))
            }
            if let names = result.signInChanges {
                facts.append((c.t("Sign-in changes"), c.list(names)))
            }
            let next =
                result.dryRun
                ? [c.linkButton(c.t("Import users"), c.url("users/import"))]
                : [c.button(.emailSignInLinks), c.button(.signInLinks)]
            return .done(
                result.dryRun
                    ? c.t("The file is valid. Nothing has been changed yet.")
                    : c.t("The file has been imported."),
                details:
                    "\(c.heldRemovalsNotice(result.heldRemovals ?? 0))\(c.facts(facts))\(c.buttons(next))"
            )
        }
    }

    static let emailSignInLinks = ConsoleAction(
        "users/email-links",
        Text("Email sign-in links"),
        command: \.userSignInLinks,
        back: toUser
    ) { c in
        let resend = c.checkbox(
            "resend",
            c.t("Include users who were invited in the last seven days")
        )
        return ActionForm(
            summary: c.t(
                "Users who have not signed in yet receive an email that leads them to the chat."
            ),
            details: c["name"] == nil ? "" : c.identity(of: try c.requestedUser().summary),
            fields: [c.emailLanguageField, c["name"] == nil ? resend : ""]
        )
    } perform: { c in
        var request = SignInLinksRequest(name: c["name"])
        (request.send, request.resend, request.language) = (
            true, c.isChecked("resend"), c["language"]
        )
        return try c.run(\.userSignInLinks, request).result { result in
            var facts: [(String, HTML)] = [
                (c.t("Already invited"), "\(c.number(result.alreadyEmailed ?? 0))")
            ]
            if let names = result.notEmailed, !names.isEmpty {
                facts.append((c.t("Locked or without a usable address"), c.list(names)))
            }
            return .done(
                c.t("Emails queued: \(c.number(result.emailed ?? 0))."),
                details: c.facts(facts)
            )
        }
    }

    static let signInLinks = ConsoleAction(
        "users/sign-in-links",
        Text("Download sign-in links"),
        command: \.userSignInLinks,
        back: toUser
    ) { c in
        ActionForm(
            summary: c.t(
                "You receive a CSV file with links for the users who have not signed in yet. Each link gives access to an account for seven days, so send it only to its user."
            ),
            details: c["name"] == nil ? "" : c.identity(of: try c.requestedUser().summary)
        )
    } perform: { c in
        try c.run(\.userSignInLinks, SignInLinksRequest(name: c["name"])).result {
            .secretFile(name: "sign-in-links.csv", rows: $0.table)
        }
    }
}
