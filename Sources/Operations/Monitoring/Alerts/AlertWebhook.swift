import Configuration
import Egress
import NodeStorage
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

    private let url: EgressURL
    private let client: EgressClient

    /// Creates the client.
    ///
    /// - Throws: `E-CONFIG` if the URL is invalid.
    init(_ address: Secret, setting: String, _ policy: EgressPolicy) throws(StartFailure) {
        guard let url = EgressURL(address.revealed) else {
            throw StartFailure(
                .config,
                "`\(setting)` is not a valid URL. Use the form https://HOST[:PORT]/PATH, "
                    + "without a user name or password."
            )
        }
        var settings = EgressClient.Settings()
        settings.policy = policy
        self.url = url
        client = EgressClient(settings)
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
