import Primitives

extension ConfigurationSchema {
    static let httpRedirectPort = Setting<Configuration>.optionalInteger(
        "network.http_redirect_port",
        \.network.httpRedirectPort,
        1...65_535,
        """
        A port, usually 80, on which plain HTTP requests are redirected to the public URL. It is
        opened on the addresses of the TLS listeners. If the port is in use, the node logs a
        warning and starts without it.
        """
    )

    static let acmeWebroot = Setting<Configuration>.optionalText(
        "network.acme_webroot",
        \.network.acmeWebroot,
        """
        The webroot of an ACME client such as certbot. `http_redirect_port` serves the files in its
        subdirectory .well-known/acme-challenge, so that certificates can be renewed.
        """
    )
}

extension ConfigurationLoader {
    mutating func checkHTTPRedirect() {
        guard configuration.network.httpRedirectPort != nil,
            configuration.server.publicURL?.isSecure != true
                || !configuration.listen.contains(where: \.usesTLS)
        else { return }
        addError(
            whereSet("network.http_redirect_port"),
            "`network.http_redirect_port` requires a listener with TLS and an https:// URL in "
                + "`server.public_base_url`. Set it to null if this node does not terminate TLS."
        )
    }
}
