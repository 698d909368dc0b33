import Configuration
import Glibc
import Platform
import Primitives

extension ServerOptions {
    /// Returns these options, completed with the address that the server had before a restore.
    ///
    /// - Parameter original: The settings in the backup.
    func adopting(_ original: Settings) -> ServerOptions {
        guard !original.isEmpty else { return self }
        var options = self
        let url = original["server.public_base_url"] ?? ""
        // The URL of a trial server follows its listener.
        if publicURL == nil, !url.isEmpty, listen == nil || NetworkURL(url)?.host != "localhost" {
            options.publicURL = url
        }
        let wasBehindProxy = original["listen.0.behind_proxy"] == "true"
        guard tlsCert == nil, acmeEmail == nil, wasBehindProxy || !behindProxy else {
            return options
        }
        let files = ["listen.0.tls_certificate_file", "listen.0.tls_key_file"].compactMap {
            original[$0]
        }
        // Without its certificate, the listener must not serve plain HTTP at the public address.
        guard files.allSatisfy(Self.serverCanRead) else { return options }
        (options.tlsCert, options.tlsKey) = (files.first, files.last)
        options.behindProxy = wasBehindProxy
        if listen == nil, let host = original["listen.0.address"],
            let port = original["listen.0.port"].flatMap({ Int($0) }), port > 0,
            PortProbe.problem(with: host, port: port) == nil
        {
            options.listen = "\(HostAndPort.bracketed(host)):\(port)"
        }
        return options
    }

    private static func serverCanRead(_ file: String) -> Bool {
        guard geteuid() == 0, let user = ServiceUser.current else { return access(file, R_OK) == 0 }
        return exists(file) && (try? user.checkCanRead(file)) != nil
    }
}
