import Configuration
import Egress
import Platform
import Primitives

/// The client of `alerts.webhook_url` or `alerts.heartbeat_url`. Its errors never contain the
/// URL's path, which is a secret.
struct AlertWebhook: Sendable {
    /// A delivery that the receiver did not accept.
    struct Refusal: Error, CustomStringConvertible {
        let status: Int
        var description: String { "the receiver responded with HTTP status \(status)" }
    }

    private let url: NetworkURL
    private let client: EgressClient

    /// Creates the client, or returns nil if no URL is configured.
    init?(_ address: Secret?, _ policy: EgressPolicy) {
        guard let url = address.flatMap({ NetworkURL($0.revealed) }) else { return nil }
        var settings = EgressClient.Settings()
        settings.policy = policy
        self.url = url
        client = EgressClient(settings)
    }

    /// Returns the probe that moves the notifications away from a node that cannot deliver them.
    func probe(isFailing: @escaping @Sendable () -> Bool) -> ResourceProbe {
        .afterFailure(
            "the alert webhook",
            hasOwnAlert: true,
            services: { [url: isFailing()] },
            check: { try client.reach(serverOf: $0) }
        )
    }

    /// Sends a request and blocks until the receiver responds, for at most eight seconds.
    func send(_ method: EgressRequest.Method) throws {
        var request = EgressRequest(method, url)
        request.allowsPrivateAddress = true
        request.isHostConfigured = true
        let status = try blocking { [client, request] in try await client.call(request).status }
        guard (200..<300).contains(status) else { throw Refusal(status: status) }
    }
}
