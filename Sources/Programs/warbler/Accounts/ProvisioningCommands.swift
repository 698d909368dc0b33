import Platform
import AdminProtocol
import ArgumentParser

struct UserEdit: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "edit",
        abstract: "Change the display name, email address, kind or expiry date of an account.",
        discussion: """
            The user can log in with the email address, which must be unique. Changing the \
            address needs the same approval as `warbler user recover`. To change the identifier \
            for single sign-on, use `warbler user link`.
            """
    )

    @Argument(help: "The user name (alice) or full user ID (@alice:example.org).") var name: String
    @Option(help: ArgumentHelp("The name that other users see.", valueName: "text"))
    var displayName: String?
    @Option(help: ArgumentHelp("The email address, or '' to remove it.", valueName: "address"))
    var email: String?
    @OptionGroup var kind: KindOptions
    @OptionGroup var node: NodeOptions

    func run() throws {
        var request = UserEditRequest(name: name, displayName: displayName, email: email)
        (request.kind, request.expires) = (kind.kind, kind.expires)
        node.show(try node.call(\.userEdit, request))
    }
}

struct UserImport: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "import",
        abstract: "Create and update accounts and groups from a CSV file.",
        discussion: """
            The first row names the columns: username, and optionally display_name, email, groups, \
            sso_id, kind, expires and region. The region applies only to new accounts. The column \
            groups lists all local groups of a user, separated by semicolons. In the other \
            columns, an empty value changes nothing. If any line is \
            invalid, the command lists all such lines and changes nothing. You can import the \
            same file again. New accounts have no password; see `warbler user sign-in-links`.
            """
    )

    @Argument(help: "The CSV file, in UTF-8, UTF-16 or Windows-1252.") var file: String
    @Flag(help: "Check the file and count the changes without making them.") var dryRun = false
    @Option(
        help: ArgumentHelp(
            "The identity provider of the column sso_id, if several are configured.",
            valueName: "id"
        )
    ) var provider: String?
    @Flag(
        help: """
            Also change the email address and sign-on identifier of accounts that are in use. \
            This needs the same approval as `warbler user recover`.
            """
    ) var allowSignInChanges = false
    @OptionGroup var node: NodeOptions

    func run() throws {
        let bytes = try bytesOfFile(file, byteLimit: UserImportRequest.encodedBytesMax)
        var request = UserImportRequest(
            csv: String(guessingEncodingOf: bytes),
            provider: provider,
            dryRun: dryRun
        )
        guard request.csv.utf8.count <= UserImportRequest.bytesMax else {
            throw Outcome.fail(
                "The file has more than \(UserImportRequest.bytesMax >> 20) MiB of text. "
                    + "Split it into several files.",
                Outcome.refused
            )
        }
        if allowSignInChanges { try request.allowSignInChanges { try node.call(\.userImport, $0) } }
        let response = try node.call(\.userImport, request)
        node.show(response)
        guard !node.json, case .completed(let result) = response else { return }
        warn(ofHeldRemovals: result.heldRemovals ?? 0)
        if dryRun, result.signInChanges != nil, !allowSignInChanges {
            Terminal.note("To import this file, add --allow-sign-in-changes.\n")
        } else if !dryRun, result.created > 0 {
            Terminal.note(
                "To let the new users sign in, run `warbler user sign-in-links`. "
                    + "Add --send to email the links.\n"
            )
        }
    }
}

struct UserSignInLinks: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "sign-in-links",
        abstract: "Print or email the links with which imported users sign in for the first time.",
        discussion: """
            The output is a CSV file for a mail merge. It covers every account that has no \
            password and no administrative role, and has never signed in. A link lets its holder \
            choose the password, works once and expires after seven days. For an account with \
            single sign-on, the link only opens the login page. To revoke a user's links, run \
            `warbler user logout`.

            With --send, the server emails the links instead. It skips the users whose earlier \
            email has not expired, so you can repeat the command after an interruption or a \
            further import.
            """
    )

    @Argument(help: "Cover only this user.") var name: String?
    @Flag(help: "Send each link to its user by email.") var send = false
    @Flag(help: "Like --send, but include the users who have already been sent a link.")
    var resend = false
    @Option(help: "The language of the email, such as de. The default is `email.language`.")
    var language: String?
    @OptionGroup var node: NodeOptions

    func run() throws {
        var request = SignInLinksRequest(name: name)
        if send || resend {
            (request.send, request.resend, request.language) = (true, resend, language)
        }
        let response = try node.call(\.userSignInLinks, request)
        guard !node.json, case .completed(let result) = response else { return node.show(response) }
        guard let emailed = result.emailed else {
            return Terminal.show(CSVWriter.text(result.table))
        }
        Terminal.show(
            "Emails queued: \(emailed). Already invited: \(result.alreadyEmailed ?? 0)."
        )
        for user in result.notEmailed ?? [] {
            Terminal.note(
                "Skipped \(user): the account has no usable email address or is locked.\n"
            )
        }
    }
}
