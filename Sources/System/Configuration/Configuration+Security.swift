/// Derives and validates security settings, such as the MFA policy, and identifies the changes that
/// require a restart.
extension Configuration {
    /// The MFA policy that the server enforces. The result is never `auto`.
    package var effectiveSecondFactorPolicy: MFAPolicy {
        guard server.secondFactorFor == .auto else { return server.secondFactorFor }
        return oauthDisabledReason == nil ? .administrators : .noUsers
    }

    /// A warning for the operator if the default or stored MFA policy lacks the login page.
    package var mfaWarning: String? {
        guard server.secondFactorFor != .noUsers, oauthDisabledReason != nil else { return nil }
        let effect =
            server.secondFactorFor == .auto
            ? "MFA is not enforced" : "Users who need MFA cannot log in"
        return "\(effect) because the login page is disabled. "
            + "Set `server.public_base_url` to an https:// URL."
    }

    /// The error for an explicit MFA policy that cannot be enforced.
    var mfaProblem: String? {
        guard server.secondFactorFor != .auto, mfaWarning != nil else { return nil }
        return "`server.mfa_required_for: \(server.secondFactorFor.rawValue)` cannot be enforced "
            + "without the login page. Set `server.public_base_url` to an https:// URL, "
            + "or set `server.mfa_required_for` to auto to run without MFA."
    }

    /// The files and directories that contain keys, passwords or user data.
    package var secretPaths: [String] {
        let optional =
            [
                server.registrationTokenFile, calls.turnSecretFile, ldap.bindPasswordFile,
                audit.syslogIdentityFile, cluster.joinSecretFile, outbound.proxyCredentialsFile,
                logging.syslogIdentityFile, email.passwordFile,
            ] + listen.map(\.tlsKeyFile) + openIDProviders.map(\.clientSecretFile)
        return [data.directory, keys.path] + optional.compactMap { $0 }
    }

    /// Returns the sorted keys that differ from `running` and that SIGHUP does not apply.
    package func keysRequiringRestart(since running: Configuration) -> [String] {
        let (old, new) = Secret.$isRevealed.withValue(true) {
            (running.auditedSettings, auditedSettings)
        }
        var changed = Set(old.keys).union(new.keys).filter { old[$0] != new[$0] }
        if keys.command != running.keys.command { changed.insert("keys.command") }
        changed.formUnion(Policy.allCases.filter { locks($0) != running.locks($0) }.map(\.rawValue))
        return changed.subtracting(["logging.level", "cluster.seeds"]).sorted()
    }
}

extension ConfigurationLoader {
    /// Rejects every security setting that another setting would silently disable.
    ///
    /// A file can contain every key, so a value counts as explicit if it differs from the default.
    mutating func checkSecuritySettings() {
        let settings = configuration
        let (server, keys, audit, ldap) = (
            settings.server, settings.keys, settings.audit, settings.ldap
        )
        if let problem = settings.mfaProblem {
            addError(whereSet("server.mfa_required_for"), problem)
        }
        if server.registration == .open {
            reject(
                ["server.registration_token", "server.registration_token_file"],
                "while `server.registration` is open. Set `server.registration` to token"
            )
        }
        if keys.provider != .exec {
            reject(["keys.command"], "unless `keys.provider` is exec. Change `keys.provider`")
        }
        if keys.provider != .env {
            reject(["keys.variable"], "unless `keys.provider` is env. Change `keys.provider`")
        }
        if settings.outbound.proxy == nil {
            reject(
                ["outbound.proxy_credentials_file", "outbound.no_proxy"],
                "without `outbound.proxy`. Set `outbound.proxy`"
            )
        }
        if audit.syslogHost == nil {
            reject(
                [
                    "audit.syslog_port", "audit.syslog_ca_file",
                    "audit.syslog_client_certificate_file",
                ],
                "without `audit.syslog_host`. Set `audit.syslog_host`"
            )
        }
        if settings.logging.syslogHost == nil {
            reject(
                [
                    "logging.syslog_port", "logging.syslog_ca_file",
                    "logging.syslog_client_certificate_file",
                ],
                "without `logging.syslog_host`. Set `logging.syslog_host`"
            )
        } else {
            reject(
                ["logging.file", "logging.access_file"],
                "with `logging.syslog_host`. Remove `logging.syslog_host`"
            )
        }
        if !settings.logging.hasAccessLog {
            reject(["logging.access_file"], "without `logging.access_log`. Set it to true")
        }
        if ldap.addresses.isEmpty {
            // The bind password is also set if it was read from its file.
            let keys = ConfigurationSchema.settings.keys.filter {
                $0.hasPrefix("ldap.")
                    && ($0 != "ldap.bind_password" || ldap.bindPasswordFile == nil)
            }
            reject(keys.sorted(), "without `ldap.uris`. Set `ldap.uris`")
        } else {
            if ldap.withoutTLS {
                reject(
                    ["ldap.ca_file"],
                    "with `ldap.allow_plaintext`. Disable `ldap.allow_plaintext`"
                )
            }
            if ldap.bindDN == nil {
                reject(
                    [
                        ldap.bindPasswordFile == nil
                            ? "ldap.bind_password" : "ldap.bind_password_file"
                    ],
                    "without `ldap.bind_dn`. Set `ldap.bind_dn`"
                )
            }
        }
        checkListenersShareCertificate()
    }

    /// Reports each of `keys` whose value differs from the default.
    ///
    /// - Parameter condition: Completes the sentence "KEY has no effect", and begins the remedy.
    private mutating func reject(_ keys: [String], _ condition: String) {
        for key in keys {
            guard let setting = ConfigurationSchema.settings[key] else {
                preconditionFailure("\(key) is not in the schema")
            }
            guard setting.show(configuration) != setting.show(Configuration()) else { continue }
            addError(whereSet(key), "`\(key)` has no effect \(condition), or remove `\(key)`.")
        }
    }

    private mutating func checkListenersShareCertificate() {
        guard let first = configuration.listen.first(where: \.usesTLS) else { return }
        for (index, listener) in configuration.listen.enumerated()
        where listener.usesTLS
            && (listener.tlsCertificateFile, listener.tlsKeyFile)
                != (first.tlsCertificateFile, first.tlsKeyFile)
        {
            addError(
                whereSet("listen.\(index)"),
                "`listen.\(index)` uses a different certificate or key file than the first TLS listener. "
                    + "Use the same certificate for all listeners, and include all host names in it."
            )
        }
    }
}
