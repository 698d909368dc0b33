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

func checkMetricsListener(_ text: String) throws(SettingProblem) {
    guard Configuration.Metrics.parse(text) == nil else { return }
    throw SettingProblem(
        message: "must be an IP address and a port, such as 0.0.0.0:9008 or [::]:9008, "
            + "not \"\(text)\""
    )
}
