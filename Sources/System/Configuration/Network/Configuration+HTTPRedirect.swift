import Primitives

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
