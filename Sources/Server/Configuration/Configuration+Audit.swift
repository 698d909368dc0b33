extension Configuration {
    /// The record of logins and privileged acts. Nothing switches it off.
    package struct Audit: Sendable, Equatable {
        package var keepNamesDays = 365
        package var syslogHost: String?
        package var syslogPort = 6_514
        package var syslogAuthorityFile: String?
        package var syslogIdentityFile: String?
    }

    /// Every setting as the record says it: secrets are masked, and so is what may hold one.
    package var recorded: [String: String] {
        var all = ConfigurationSchema.settings.mapValues { $0.show(self) }
        all["keys.command"] = nil
        for list in ConfigurationSchema.lists {
            for entry in 0..<list.count(self) {
                for (key, name) in list.keys.enumerated() {
                    all["\(list.name).\(entry).\(name)"] = list.show(self, entry, key)
                }
            }
        }
        return all
    }
}

extension ConfigurationSchema {
    static let audit = Section(
        name: "audit",
        documentation:
            "The record of logins and privileged acts (`warbler audit`). The same on all nodes.",
        settings: [
            .integer(
                "audit.keep_names_days",
                \.audit.keepNamesDays,
                90...36_500,
                "For how long it can be read who did a privileged act. All else that is personal is gone after 90 days."
            ),
            .optionalText(
                "audit.syslog_host",
                \.audit.syslogHost,
                "Gets every line, with its names, as syslog over TLS (RFC 5425). null: nobody."
            ),
            .integer("audit.syslog_port", \.audit.syslogPort, 1...65_535, "Where it listens."),
            .optionalText(
                "audit.syslog_ca_file",
                \.audit.syslogAuthorityFile,
                "PEM: who signs its certificate. null: whom the machine trusts."
            ),
            .optionalText(
                "audit.syslog_identity_file",
                \.audit.syslogIdentityFile,
                "PEM: a certificate and its key, where it asks who calls."
            ),
        ]
    )
}
