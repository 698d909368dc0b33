import Primitives

extension Configuration.Metrics {
    /// The IP address and port of `metrics.listen`, or nil if that setting is null.
    package var listener: (address: String, port: Int)? { listen.flatMap(Self.parse) }

    fileprivate static func parse(_ text: String) -> (address: String, port: Int)? {
        guard let (host, port) = HostAndPort.parseWithPort(text), IPAddress(host) != nil else {
            return nil
        }
        return (host, Int(port))
    }
}

extension ConfigurationSchema {
    static let metrics = Section(
        name: "metrics",
        documentation: "Prometheus metrics, served at /metrics.",
        settings: [
            .choice(
                "metrics.serve",
                \.metrics.serve,
                """
                The clients that can read /metrics on the client listeners. The endpoint has no
                authentication.
                  off: The client listeners do not serve the endpoint.
                  loopback: Only clients on this machine. A reverse proxy on this machine must be
                    trusted and must send X-Forwarded-For, or all of its clients count as local.
                  everyone: Any client that the IP rules allow.
                """
            ),
            .optionalText(
                "metrics.listen",
                \.metrics.listen,
                """
                The IP address and port of a separate plain HTTP listener for /metrics, /livez and
                /readyz, such as 10.0.0.1:9008 or "[::]:9008". Any client that reaches the port and
                that the IP rules allow can read the metrics, regardless of `metrics.serve`. With
                null, there is no such listener.
                """,
                check: checkMetricsListener
            ),
        ]
    )
}

private func checkMetricsListener(_ text: String) throws(SettingProblem) {
    guard Configuration.Metrics.parse(text) == nil else { return }
    throw SettingProblem(
        message: "must be an IP address and a port, such as 0.0.0.0:9008 or [::]:9008, "
            + "not \"\(text)\""
    )
}
