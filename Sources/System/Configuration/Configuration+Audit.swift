/// The audit log's settings and their schema, and the form in which the audit log records the
/// configuration.
extension Configuration {
    /// The settings of the audit log, which cannot be disabled.
    package struct Audit: Sendable, Equatable {
        package var identityRetentionDays = 365
        package var syslogHost: String?
        package var syslogPort = 6_514
        package var syslogAuthorityFile: String?
        package var syslogIdentityFile: String?
    }

    /// All settings as the audit log stores them. Secrets are masked, and `keys.command` is omitted
    /// because it may contain one.
    package var auditedSettings: [String: String] {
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

    /// The values that `auditedSettings` masks or omits, by setting. A secret that was read from a
    /// file is included.
    package var secretSettings: [String: Secret] {
        let masked = auditedSettings
        var secrets = Secret.$isRevealed.withValue(true) { auditedSettings }
            .filter { masked[$0.key] != $0.value }.mapValues { Secret($0) }
        if keys.command != Configuration().keys.command {
            secrets["keys.command"] = ConfigurationSchema.settings["keys.command"].map {
                Secret($0.show(self))
            }
        }
        secrets["cluster.join_secret"] = cluster.joinSecret
        return secrets
    }
}

extension ConfigurationSchema {
    static let audit = Section(
        name: "audit",
        documentation: """
            The audit log, which records logins and privileged actions. It cannot be disabled.
            Read it with `warbler audit list`.
            """,
        settings: [
            .integer(
                "audit.identity_retention_days",
                \.audit.identityRetentionDays,
                90...36_500,
                """
                How long the audit log keeps the identity of the user who performed, attempted or
                approved a privileged action. The identity is erased within 30 days after this
                period ends, and only the entry remains. All other personal data in the audit log,
                such as IP addresses, is erased after 60 to 90 days.
                """
            ),
            .optionalText(
                "audit.syslog_host",
                \.audit.syslogHost,
                """
                The host name or IP address of a syslog receiver, such as a SIEM system. The
                server sends every audit entry to the receiver over TLS (RFC 5425), including user
                names and IP addresses. With null, entries are not forwarded.
                """,
                check: checkHost
            ),
            .integer(
                "audit.syslog_port",
                \.audit.syslogPort,
                1...65_535,
                "The TCP port of the syslog receiver."
            ),
            .optionalText(
                "audit.syslog_ca_file",
                \.audit.syslogAuthorityFile,
                """
                A PEM file with the certificate authorities (CAs) that verify the certificate of
                the syslog receiver. With null, the CAs of the operating system are used.
                """
            ),
            .optionalText(
                "audit.syslog_client_certificate_file",
                \.audit.syslogIdentityFile,
                """
                A PEM file with a client certificate and its private key, for a syslog receiver
                that requires mutual TLS. With null, no client certificate is sent.
                """
            ),
        ]
    )
}
