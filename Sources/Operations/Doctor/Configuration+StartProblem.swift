package import Configuration
import Localization
import NIOSSL
import Platform
package import Primitives

extension Configuration {
    /// Returns the first error that the loader cannot find, because it knows neither the languages
    /// nor the TLS library. A starting node and `warbler config check` both call this method.
    package func startProblem() -> (code: ErrorCode, message: String)? {
        // The first comparison avoids parsing the catalogues at every start.
        guard email.language == "en" || PageLanguage(rawValue: email.language) != nil else {
            let tags = PageLanguage.allCases.map(\.rawValue).joined(separator: ", ")
            return (.config, "`email.language` must be one of \(tags).")
        }
        let advice = "and that the user that runs the server can read it."
        let files = [
            ("audit.syslog_ca_file", audit.syslogAuthorityFile),
            ("audit.syslog_client_certificate_file", audit.syslogIdentityFile),
            ("logging.syslog_ca_file", logging.syslogAuthorityFile),
            ("logging.syslog_client_certificate_file", logging.syslogIdentityFile),
            ("ldap.ca_file", ldap.authorityFile), ("email.ca_file", email.authorityFile),
        ]
        for case (let key, let path?) in files
        where (try? NIOSSLCertificate.fromPEMFile(path))?.first == nil {
            let problem = "Cannot read a PEM certificate from \(path) (`\(key)`)."
            return (.config, "\(problem) Check that the file exists \(advice)")
        }
        let identities =
            listen.map { ($0.tlsCertificateFile, $0.tlsKeyFile) }
            + [audit.syslogIdentityFile, logging.syslogIdentityFile].map { ($0, $0) }
        for case (let chain?, let key?) in identities {
            if let problem = SecretFile.problem(of: key) { return (.tls, problem) }
            do {
                var tls = TLSConfiguration.makeServerConfiguration(
                    certificateChain: try NIOSSLCertificate.fromPEMFile(chain).map {
                        .certificate($0)
                    },
                    privateKey: .privateKey(try NIOSSLPrivateKey(file: key, format: .pem))
                )
                tls.trustRoots = .certificates([])
                _ = try NIOSSLContext(configuration: tls)
            } catch {
                let problem = "Cannot use the certificate \(chain) with the key \(key): \(error)."
                return (.tls, "\(problem) Check that the pair matches \(advice)")
            }
        }
        return nil
    }
}
