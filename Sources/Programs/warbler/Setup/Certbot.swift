import Configuration
import Glibc
import KeyFiles
import Platform

/// The ACME client that obtains the certificate. Its own timer renews the certificate, and its
/// deploy hook copies each new one to where the server reloads it.
enum Certbot {
    private static let program = "/usr/bin/certbot"
    private static let directory = Installation.systemDirectory + "/tls"
    private static let hook = directory + "/certbot-hook"
    /// The certificate chain and its key. They share a file, so that one rename replaces both.
    static let certificateFile = directory + "/server.pem"
    /// The directory from which the server answers ACME challenges.
    static let webroot = Installation.systemDirectory + "/acme"
    private static let renewalFile = "/etc/letsencrypt/renewal/warbler.conf"
    private static let standalone = "authenticator = standalone"

    private static let hookText = """
        #!/bin/sh
        # certbot runs this script after each renewal. Warbler reloads the file without a restart.
        set -eu
        umask 077
        cd /etc/letsencrypt/live/warbler
        cat fullchain.pem privkey.pem >\(certificateFile).new
        chgrp \(ServiceUser.name) \(certificateFile).new
        chmod 640 \(certificateFile).new
        sync \(certificateFile).new
        mv \(certificateFile).new \(certificateFile)

        """

    static func problem(_ installation: Installation, _ configuration: Configuration) -> String? {
        guard installation.isSystemWide else {
            return "--acme-email requires root and cannot be used with --config-dir."
        }
        guard configuration.server.publicBaseURL?.hasPrefix("https://") == true else {
            return "--acme-email requires a --public-url that begins with https://."
        }
        return exists(program)
            ? nil : "--acme-email requires certbot. Run `apt-get install certbot`."
    }

    static func isUsed(by configuration: Configuration) -> Bool {
        configuration.listen.contains { $0.tlsCertificateFile == certificateFile }
    }

    /// Whether certbot needs port 80 to renew a certificate that `warbler setup` did not obtain.
    static var hasOtherStandaloneCertificate: Bool {
        let directory = parent(of: renewalFile)
        return ((try? fileNames(in: directory)) ?? []).map { "\(directory)/\($0)" }.contains {
            $0 != renewalFile && $0.hasSuffix(".conf") && readText($0).contains(standalone)
        }
    }

    /// Obtains a certificate for exactly these hosts, unless a valid one exists.
    ///
    /// - Parameters:
    ///   - email: Nil to use the account and the authority of the existing certificate.
    ///   - webroot: The directory that the running server serves on port 80, if any.
    static func obtain(
        for hosts: [String],
        email: String?,
        server: String?,
        webroot: String?
    ) throws {
        let names = hosts.joined(separator: " and ")
        Terminal.show("Obtaining a certificate for \(names).")
        try createDirectories(directory)
        try writeFile(hookText, to: hook, mode: 0o755)
        var command = [
            program, "certonly", "--non-interactive", "--agree-tos", "--keep-until-expiring",
            "--renew-with-new-domains", "--cert-name=warbler", "--deploy-hook=\(hook)",
        ]
        command += hosts.map { "--domain=\($0)" }
        command += webroot.map { ["--webroot", "--webroot-path=\($0)"] } ?? ["--standalone"]
        if let email {
            command += ["--email=\(email)"] + (server.map { ["--server=\($0)"] } ?? [])
        } else {
            command += readText(renewalFile).split(separator: "\n").filter {
                $0.hasPrefix("server = ")
            }
            .map { "--server=\($0.trimmingPrefix("server = "))" }
        }
        do { try runTool(command) } catch {
            throw SetupError(
                "\(error)\n\nCannot obtain a certificate. Check that DNS points \(names) to this "
                    + "machine, that port 80 is reachable from the Internet, and that no other "
                    + "program uses that port."
            )
        }
        // certbot does not run the hook if it keeps an existing certificate.
        try runTool([hook])
    }

    /// Makes renewals use the server's port 80 if it has one, and certbot's own listener otherwise.
    ///
    /// The certbot of Debian 12 has no command that changes this without issuing a certificate.
    static func configureRenewal(for configuration: Configuration) throws {
        let (text, served) = (readText(renewalFile), "authenticator = webroot")
        let method: String
        if let webroot = configuration.servedWebroot, text.contains(standalone) {
            method = "\(served)\nwebroot_path = \(webroot),"
        } else if configuration.servedWebroot == nil, text.contains(served), text.contains(webroot)
        {
            method = standalone
        } else {
            return
        }
        let lines = text.split(separator: "\n").filter { !$0.hasPrefix("webroot_path =") }
            .map { $0.hasPrefix("authenticator =") ? method : String($0) }
        try writeFile(lines.joined(separator: "\n") + "\n", to: renewalFile, mode: 0o644)
    }

    /// Deletes the certificate, so that certbot stops renewing it.
    static func forget(_ installation: Installation) throws {
        guard installation.isSystemWide, exists(hook) else { return }
        _ = try? runTool([program, "delete", "--non-interactive", "--cert-name=warbler"])
        for file in [hook, certificateFile] { unlink(file) }
        rmdir(directory)
    }
}

extension Configuration {
    /// The directory from which a node with this configuration answers ACME challenges.
    var servedWebroot: String? { network.httpRedirectPort == nil ? nil : network.acmeWebroot }
}
