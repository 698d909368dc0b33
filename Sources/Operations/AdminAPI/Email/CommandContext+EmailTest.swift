import Accounts
import AdminProtocol
import ClusterService
import Egress
import GatewayCore
import Homeserver
import Localization
import Primitives

extension CommandContext {
    /// Sends a test message from this node. It bypasses the queue, so that the caller receives the
    /// SMTP server's reply.
    func testEmail(_ request: EmailTestRequest) throws -> EmailTestResponse {
        let gateway = try server.gateway
        guard let client = gateway.settings.smtp else {
            throw AdminFailure.badArgument(
                "Email is not set up. Set `email.smtp_url` and `email.from`, and restart the node."
            )
        }
        guard let address = EmailAddress(request.address) else {
            throw AdminFailure.badArgument("The address must have the form name@example.org.")
        }
        let language = PageLanguage(tag: gateway.settings.emailLanguage) ?? .english
        let branding = gateway.policies.current.branding
        let content = EmailContent(
            language: language,
            subject: language.t("Test email from \(branding.name)"),
            paragraphs: [
                language.t(
                    "An administrator sent this message to check the email settings. The button must open your chat server."
                )
            ],
            button: gateway.settings.publicBaseURL.map {
                .init(language.t("Check the link"), url: $0)
            }
        )
        let id = "test.\(UInt64.random(in: 0 ... .max))"
        let message = content.message(to: address, id: id, date: gateway.time, branding: branding)
        // An open connection would conceal a password or a certificate that is no longer valid.
        client.disconnect()
        defer { client.disconnect() }
        let health = dispatcher.health
        do throws(SMTPFailure) {
            try client.send(message) { health.reasons.contains(.draining) }
        } catch {
            let reply = error.reply.map { " The server replied: \($0)" } ?? ""
            throw AdminFailure.badArgument(error.description + reply)
        }
        return EmailTestResponse(sentTo: address.raw)
    }
}
