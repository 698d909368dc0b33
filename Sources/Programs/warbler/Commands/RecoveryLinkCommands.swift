import AdminProtocol
import ArgumentParser

struct UserRecoverPassword: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "recover-password",
        abstract: "Print a link that replaces a forgotten password and keeps the devices.",
        discussion: """
            The link works once and is valid for one hour. It asks for the account's second \
            factor, and then for a new password. The new password ends browser sessions and app \
            passwords. Verify the user's identity first: without a second factor, the link gives \
            full access to the account. Accounts from single sign-on or LDAP are excluded.
            """
    )

    @Argument(help: "The user name (alice) or full user ID (@alice:example.org).") var name: String
    @OptionGroup var node: NodeOptions

    func run() throws { node.show(try node.call(\.userRecoverPassword, .init(name: name))) }
}

struct UserRecoverMFA: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "recover-mfa",
        abstract: "Print a link that replaces a lost second factor and keeps the devices.",
        discussion: """
            The link works once and is valid for one hour. The user signs in with the password \
            and sets up a new second factor, which replaces the authenticator app, all passkeys \
            and all recovery codes. Verify the user's identity first. To log out a lost device, \
            use `warbler user logout`.
            """
    )

    @Argument(help: "The user name (alice) or full user ID (@alice:example.org).") var name: String
    @OptionGroup var node: NodeOptions

    func run() throws { node.show(try node.call(\.userRecoverMFA, .init(name: name))) }
}

extension NodeOptions {
    /// Warns of a missing key backup, and names the address that the recovery blocks.
    ///
    /// - Parameter asks: Whether a terminal must confirm. A script never needs to confirm.
    func warnBeforeRecovery(of name: String, asks: Bool) throws {
        // The recovery itself reports errors, and must also work for an unreadable account.
        guard case .response(let user) = try attempt(\.userShow, .init(name: name)) else { return }
        if let address = user.summary.email {
            Terminal.note(
                "After a recovery, \(address) receives no password reset links until the user "
                    + "confirms the address in My account.\n"
            )
        }
        guard user.risksHistoryLoss else { return }
        Terminal.note(
            "Warning: \(name) has no key backup and permanently loses all encrypted messages. "
                + "`warbler user recover-password` and `warbler user recover-mfa` keep them.\n"
        )
        guard asks, Terminal.isInteractive else { return }
        try Terminal.confirm("Log out all devices?", cancelled: "Cancelled. Nothing was changed.")
    }
}
