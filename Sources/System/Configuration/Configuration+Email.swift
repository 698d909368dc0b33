package import Primitives

/// The email settings, with their schema and validation.
extension Configuration {
    /// The SMTP server through which the cluster sends email.
    package struct Email: Sendable, Equatable {
        package var smtpURL: String?
        package var from: String?
        package var username: String?
        package var password: Secret?
        package var passwordFile: String?
        package var authorityFile: String?
        package var language = "en"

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
}

extension ConfigurationSchema {
    static let email = Section(
        name: "email",
        documentation: """
            Outgoing email, such as invitations, password resets and alerts. Use the same values
            on all nodes, and check them with `warbler email test ADDRESS`.
            """,
        settings: [
            .optionalText(
                "email.smtp_url",
                \.email.smtpURL,
                """
                The SMTP server, as smtp://HOST[:PORT] (STARTTLS, port 587 by default) or
                smtps://HOST[:PORT] (TLS, port 465 by default). TLS is required, except for smtp://
                on a loopback address without `username` and `ca_file`. The server may have a
                private address, and the outbound settings apply. Email also requires
                `server.public_base_url`. With null, no email is sent.
                """
            ) { text throws(SettingProblem) in
                guard NetworkURL(text, scheme: .smtp) == nil else { return }
                // The message omits the value, which may contain a password.
                throw SettingProblem(
                    message: "must have the form smtp://HOST[:PORT] or smtps://HOST[:PORT]. Put "
                        + "credentials into `email.username` and `email.password_file`."
                )
            },
            .optionalText(
                "email.from",
                \.email.from,
                """
                The sender's address, such as chat@example.org. The sender's name is
                `branding.name`. Required if `smtp_url` is set.
                """
            ) { text throws(SettingProblem) in
                guard MailboxAddress(text) == nil else { return }
                throw SettingProblem(
                    message: "must be an address without a name, such as chat@example.org"
                )
            },
            .optionalText(
                "email.username",
                \.email.username,
                "The user name for the SMTP server. With null, the node does not authenticate."
            ),
            .secret(
                "email.password",
                \.email.password,
                """
                The password for the SMTP server. Prefer `password_file`, which keeps the secret out
                of this file.
                """
            ),
            .optionalText(
                "email.password_file",
                \.email.passwordFile,
                """
                A file whose first line is the password for the SMTP server. The file must have
                mode 0600, or mode 0640 with the owner root and a group of the server. Do not set
                both this setting and `password`.
                """
            ),
            .optionalText(
                "email.ca_file",
                \.email.authorityFile,
                """
                A PEM file with the certificate authorities (CAs) that verify the certificate of
                the SMTP server. With null, the CAs of the operating system are used.
                """
            ),
            .text(
                "email.language",
                \.email.language,
                "The language of messages to users whose own language is unknown: en, de or zh."
            ),
        ]
    )
}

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
