package import AdminProtocol
package import Configuration
package import Logging
package import Media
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
    package func report(deniesAllAddresses: Bool) -> StatusResponse.Security {
        let server = configuration.server
        let warnings = [
            deniesAllAddresses ? AdmissionNotice.warning() : nil, configuration.mfaWarning,
            thumbnailWarning,
            configuration.testingWarning, diskWarning,
        ].compactMap { $0 }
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
            refusesAllClients: deniesAllAddresses,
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

    private var diskWarning: String? {
        guard configuration.keys.provider == .file,
            let key = Files.device(of: configuration.keys.path),
            key == Files.device(of: configuration.data.directory)
        else { return nil }
        return "The disk is not protected, because the root key is stored with the data. See "
            + "`warbler guide Security#move-the-root-key`."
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
}
