import Configuration
import Egress
import NodeStorage
import Platform
import Primitives

/// The client of `alerts.webhook_url`. Its errors never contain the URL's path, which is a secret.
struct AlertWebhook: Sendable {
    /// A delivery that the receiver did not accept.
    struct Refusal: Error, CustomStringConvertible {
        let status: Int
        var description: String { "the receiver responded with HTTP status \(status)" }
    }

    private let url: EgressURL
    private let client: EgressClient

    /// Creates the client.
    ///
    /// - Throws: `E-CONFIG` if the URL is invalid.
    init(_ address: Secret, _ policy: EgressPolicy) throws(StartFailure) {
        guard let url = EgressURL(address.revealed) else {
            throw StartFailure(
                .config,
                "`alerts.webhook_url` is not a valid URL. Use the form https://HOST[:PORT]/PATH, "
                    + "without a user name or password."
            )
        }
        var settings = EgressClient.Settings()
        settings.policy = policy
        // The allowlist restricts hosts that users choose, and the administrator chose this one.
        settings.policy.allowedHosts = []
        self.url = url
        client = EgressClient(settings)
    }

    /// Posts a JSON body and blocks until the receiver responds, for at most eight seconds.
    func post(_ body: [UInt8]) throws {
        var request = EgressRequest(.post(body, type: "application/json"), url)
        request.allowsPrivateAddress = true
        request.isHostConfigured = true
        let status = try blocking { [client, request] in try await client.call(request).status }
        guard (200..<300).contains(status) else { throw Refusal(status: status) }
    }
}
