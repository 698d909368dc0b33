import Configuration
import Glibc
import KeyFiles

/// The ACME client that obtains the certificate. Its own timer renews the certificate, and its
/// deploy hook copies each new one to where the server reloads it.
enum Certbot {
    private static let program = "/usr/bin/certbot"
    private static let directory = Installation.systemDirectory + "/tls"
    private static let hook = directory + "/certbot-hook"
    /// The certificate chain and its key. They share a file, so that one rename replaces both.
    static let certificateFile = directory + "/server.pem"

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

    /// Obtains a certificate for the host of the public URL, unless a valid one exists.
    static func obtain(for configuration: Configuration, email: String, server: String?) throws {
        let host = Endpoint(url: configuration.server.publicBaseURL ?? "").host
        Terminal.show("Obtaining a certificate for \(host).")
        try createDirectories(directory)
        try writeFile(hookText, to: hook, mode: 0o755)
        let command = [
            program, "certonly", "--standalone", "--non-interactive", "--agree-tos",
            "--keep-until-expiring", "--cert-name=warbler", "--domain=\(host)", "--email=\(email)",
            "--deploy-hook=\(hook)",
        ]
        do { try runTool(command + (server.map { ["--server=\($0)"] } ?? [])) } catch {
            throw SetupError(
                "\(error)\n\nCannot obtain a certificate. Check that \(host) resolves to this "
                    + "machine, and that port 80 is free and reachable from the Internet."
            )
        }
        // certbot does not run the hook if it keeps an existing certificate.
        try runTool([hook])
    }

    /// Deletes the certificate, so that certbot stops renewing it.
    static func forget(_ installation: Installation) throws {
        guard installation.isSystemWide, exists(hook) else { return }
        _ = try? runTool([program, "delete", "--non-interactive", "--cert-name=warbler"])
        for file in [hook, certificateFile] { unlink(file) }
        rmdir(directory)
    }
}
