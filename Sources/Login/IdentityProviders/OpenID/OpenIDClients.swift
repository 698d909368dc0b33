package import Egress
package import Primitives

/// The clients for all configured OIDC providers.
package final class OpenIDClients: Sendable {
    package let providers: [OpenIDProvider]
    private let clients: [OpenIDClient]
    /// The shared HTTP client, or nil if no provider is configured.
    private let egress: EgressClient?

    /// The timeout is short because users are waiting and have other ways to log in.
    private static let timeoutMilliseconds = 5_000
    /// Some providers publish many keys.
    private static let responseBytesMax = 1 << 20

    package init(
        _ providers: [OpenIDProvider],
        policy: EgressPolicy,
        time: @escaping @Sendable () -> WallTime
    ) {
        self.providers = providers
        var settings = EgressClient.Settings()
        settings.policy = policy
        settings.timeoutMilliseconds = Self.timeoutMilliseconds
        settings.responseBytesMax = Self.responseBytesMax
        let egress = providers.isEmpty ? nil : EgressClient(settings)
        self.egress = egress
        clients =
            egress.map { egress in
                var clocks = OpenIDClient.Clocks()
                clocks.wall = time
                return providers.map { OpenIDClient($0, calling: egress, clocks: clocks) }
            } ?? []
    }

    package subscript(_ id: String) -> OpenIDClient? { clients.first { $0.provider.id == id } }
    package func stop() { egress?.stop() }
}
