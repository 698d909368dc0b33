package import Primitives

extension ConfigurationLoader {
    /// Checks that the email settings are complete, and reads the password file.
    mutating func checkEmail() {
        let (email, recipients) = (configuration.email, configuration.alerts.emailAddresses)
        let hasPassword = email.password != nil || email.passwordFile != nil
        let hasBaseURL = configuration.server.publicBaseURL != nil
        let requirements: [(key: String, isUnmet: Bool, required: String)] = [
            ("email.smtp_url", email.isEnabled && email.from == nil, "`email.from`"),
            (
                "email.smtp_url", email.isEnabled && !hasBaseURL,
                "`server.public_base_url` for the links in messages"
            ),
            (
                "email.username", email.username != nil && !hasPassword,
                "`email.password` or `email.password_file`"
            ),
            ("email.password", hasPassword && email.username == nil, "`email.username`"),
            ("alerts.email_addresses", !recipients.isEmpty && !email.isEnabled, "`email.smtp_url`"),
        ]
        for (key, isUnmet, required) in requirements where isUnmet {
            addError(whereSet(key), "`\(key)` requires \(required)")
        }
        if recipients.count > 20 || recipients.contains(where: { MailboxAddress($0) == nil }) {
            addError(
                whereSet("alerts.email_addresses"),
                "`alerts.email_addresses` must list at most 20 addresses such as it@example.org"
            )
        }
        guard let file = email.passwordFile else { return }
        let location = whereSet("email.password_file")
        guard email.password == nil else {
            return addError(
                location,
                "set either `email.password` or `email.password_file`, not both"
            )
        }
        configuration.email.password = firstLine(of: file, location)
    }
}

extension ConfigurationSchema {
    static func checkEmailSmtpURL(_ text: String) throws(SettingProblem) {
        guard NetworkURL(text, scheme: .smtp) == nil else { return }
        // The message omits the value, which may contain a password.
        throw SettingProblem(
            message: "must have the form smtp://HOST[:PORT] or smtps://HOST[:PORT]. Put "
                + "credentials into `email.username` and `email.password_file`."
        )
    }

    static func checkEmailFrom(_ text: String) throws(SettingProblem) {
        guard MailboxAddress(text) == nil else { return }
        throw SettingProblem(
            message: "must be an address without a name, such as chat@example.org"
        )
    }
}

extension Configuration.Email {
    /// Whether the node sends email.
    package var isEnabled: Bool { smtpURL != nil }
    /// The parsed form of `smtpURL`.
    package var server: NetworkURL? { smtpURL.flatMap { NetworkURL($0, scheme: .smtp) } }

    /// Whether the server is a relay on this machine, to which the node connects without TLS.
    package var isLocalRelay: Bool {
        guard let server, username == nil, authorityFile == nil else { return false }
        return !server.isSecure && IPAddress.isLoopback(host: server.host)
    }
}
