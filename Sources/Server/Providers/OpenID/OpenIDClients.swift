import Egress
package import Primitives

/// All providers that the configuration names.
package final class OpenIDClients: Sendable {
    package let providers: [OpenIDProvider]
    private let clients: [OpenIDClient]
    /// Nil where nobody is called.
    private let egress: EgressClient?

    /// People wait for the answer, and have other ways in.
    private static let timeoutMilliseconds = 5_000
    /// Some publish many keys.
    private static let answerBytesMax = 1 << 20

    package init(_ providers: [OpenIDProvider], time: @escaping @Sendable () -> WallTime) {
        self.providers = providers
        var settings = EgressClient.Settings()
        settings.timeoutMilliseconds = Self.timeoutMilliseconds
        settings.answerBytesMax = Self.answerBytesMax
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
