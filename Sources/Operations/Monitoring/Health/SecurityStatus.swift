package import AdminProtocol
package import Configuration
package import Logging
package import Media
package import NodeStorage
import Observability
import Platform
import Primitives

/// The security policy that a node actually enforces, for `warbler status` and the startup log.
package struct SecurityStatus {
    private let configuration: Configuration
    private let thumbnails: Thumbnailer.Status

    package init(_ configuration: Configuration, thumbnails: Thumbnailer.Status) {
        self.configuration = configuration
        self.thumbnails = thumbnails
    }

    /// The `security` section of `warbler status`.
    package var report: StatusResponse.Security {
        let server = configuration.server
        let warnings = [configuration.mfaWarning, thumbnailWarning, configuration.testingWarning]
            .compactMap { $0 }
        return .init(
            mfaRequiredFor: configuration.effectiveSecondFactorPolicy.rawValue,
            loginPage: configuration.oauthDisabledReason == nil,
            registration: server.registration.rawValue,
            encryptNewRooms: server.encryptNewRooms.rawValue,
            publicRoomDirectory: server.directoryWithoutLogin,
            publicProfiles: server.publicProfiles,
            tokenInQuery: configuration.network.tokenInQuery,
            trustedProxies: configuration.network.trustedProxies.map(\.description),
            auditSyslogHost: configuration.audit.syslogHost,
            thumbnails: thumbnailWarning == nil ? "sandboxed" : "disabled",
            warnings: warnings
        )
    }

    package func logWarnings(to logger: Logger) {
        if let warning = configuration.mfaWarning {
            logger.log(.warning, "MFA is not enforced", [.reason: LogValue(warning)])
        }
        if let warning = thumbnailWarning {
            logger.log(.warning, "thumbnails are disabled", [.reason: LogValue(warning)])
        }
        if let warning = configuration.testingWarning {
            logger.log(.warning, "test-only settings are in use", [.reason: LogValue(warning)])
        }
    }

    private var thumbnailWarning: String? {
        switch thumbnails {
        case .sandboxed: nil
        case .notInstalled:
            "Clients receive original images instead of thumbnails. Install libvips-tools and "
                + "restart the node."
        case .noSandbox(let reason):
            "Thumbnails are disabled because the sandbox for the image decoder is unavailable: \(reason)."
        }
    }

    /// Throws `E-TLS` if other users can access the file of a TLS private key.
    static func checkPrivateKey(at path: String) throws(StartFailure) {
        guard let exposure = SecretFile.exposure(of: path) else { return }
        throw StartFailure(
            .tls,
            "The private key \(path) is accessible to other users: \(exposure). "
                + SecretFile.remedy(for: path) + "."
        )
    }

    /// Verifies the certificate files that the node would otherwise first open long after startup.
    ///
    /// - Throws: `E-CONFIG` if a file is unreadable or contains no certificate, or `E-TLS` if other
    ///   users can access a private key.
    package static func checkCertificateFiles(of configuration: Configuration) throws(StartFailure)
    {
        let files = [
            ("audit.syslog_ca_file", configuration.audit.syslogAuthorityFile),
            ("audit.syslog_client_certificate_file", configuration.audit.syslogIdentityFile),
            ("logging.syslog_ca_file", configuration.logging.syslogAuthorityFile),
            ("logging.syslog_client_certificate_file", configuration.logging.syslogIdentityFile),
            ("ldap.ca_file", configuration.ldap.authorityFile),
        ]
        let keys =
            configuration.listen.map(\.tlsKeyFile)
            + [configuration.audit.syslogIdentityFile, configuration.logging.syslogIdentityFile]
        for case let path? in keys { try checkPrivateKey(at: path) }
        for case (let key, let path?) in files
        where (try? TextFile.read(path))?.contains("CERTIFICATE-----") != true {
            throw StartFailure(
                .config,
                "Cannot read a PEM certificate from \(path) (`\(key)`). Check that the file exists "
                    + "and that the user that runs the server can read it."
            )
        }
    }
}
