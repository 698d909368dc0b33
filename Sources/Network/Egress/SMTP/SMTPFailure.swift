import CCurl

/// The reason why a message was not sent.
package struct SMTPFailure: Error, Sendable, CustomStringConvertible {
    /// The messages that a failure affects.
    package enum Scope: Sendable {
        /// No message can be sent until the server or the settings are repaired.
        case server
        /// Other messages can be sent, and a later attempt for this message can succeed.
        case recipientTemporary
        /// Other messages can be sent, but this message will never be accepted.
        case recipientPermanent
    }

    package let scope: Scope
    /// The cause and the remedy. The text contains no email address and no secret.
    package let description: String
    /// The code of the server's negative reply, if there was one.
    package private(set) var replyCode: Int?
    /// The server's negative reply. It can contain an email address, so it must not be logged.
    package private(set) var reply: String?

    init(_ scope: Scope, _ description: String) {
        (self.scope, self.description) = (scope, description)
    }

    /// Explains a failed transfer.
    init(_ result: WSMTPResult, at step: WSMTPStep, reply line: String) {
        guard result != WSMTP_NO_STARTTLS, let code = Int(line.prefix(3)) else {
            // One message can cause a server to stall or to close the connection.
            let isSingle = result != WSMTP_CANCELLED && step.concernsMessage
            self.init(isSingle ? .recipientTemporary : .server, Self.explain(result, at: step))
            return
        }
        let words = line.dropFirst(4).lowercased().split(separator: " ").filter {
            !$0.contains("@")
        }
        // The enhanced status code of RFC 3463, such as 5.1.1.
        let status = words.first.flatMap { word -> String? in
            let numbers = word.split(separator: ".")
            return numbers.count == 3 && numbers.allSatisfy { UInt16($0) != nil }
                ? String(word) : nil
        }
        let citesPolicy =
            ["5.7.", "5.1.7", "5.1.8", "5.2.252", "5.4.5"].contains {
                status?.hasPrefix($0) == true
            }
            || (status != "5.1.1" && words.contains { $0.hasPrefix("relay") || $0 == "sender" })
        let (scope, text) = Self.explain(code, at: step, citesPolicy: citesPolicy)
        self.init(scope, "\(text) (SMTP status \(code)\(status.map { " " + $0 } ?? ""))")
        replyCode = code
        // A server can repeat the credentials that it rejects.
        reply = step == WSMTP_STEP_AUTH ? nil : line
    }

    private static func explain(
        _ code: Int,
        at step: WSMTPStep,
        citesPolicy: Bool
    ) -> (Scope, String) {
        var scope = Scope.server
        let text: String
        switch step {
        case _ where code < 500:
            if step.concernsMessage { scope = .recipientTemporary }
            text = """
                The SMTP server reports a temporary problem. Try again later. If the problem \
                persists, check the server's log and its sending limits.
                """
        case WSMTP_STEP_AUTH:
            text = """
                The SMTP server rejected the user name or the password. Check `email.username` and \
                `email.password`. Some providers require an app password.
                """
        case _ where code == 530:
            text = """
                The SMTP server requires authentication. Set `email.username` and \
                `email.password_file`, and use the server's submission port, usually 587.
                """
        case WSMTP_STEP_SENDER:
            text = """
                The SMTP server refused the sender. Set `email.from` to an address that the SMTP \
                account may use.
                """
        case _ where !step.concernsMessage:
            text = "The SMTP server refused this node. Allow the node's IP address on that server."
        case _ where citesPolicy:
            // Many servers report a wrong sender or a missing login only at this step. The message
            // must survive until the settings are corrected, but other recipients may be allowed.
            scope = .recipientTemporary
            text = """
                A policy of the SMTP server forbids the message. Check that `email.username` may \
                send as `email.from` to the recipient's domain, and is within its sending limits.
                """
        case WSMTP_STEP_RECIPIENT:
            scope = .recipientPermanent
            text = "The SMTP server refused the recipient. Check the spelling of the address."
        default:
            scope = .recipientPermanent
            text = "The SMTP server refused the content. Check its spam filter and its size limit."
        }
        return (scope, text)
    }

    private static func explain(_ result: WSMTPResult, at step: WSMTPStep) -> String {
        let ports = "In `email.smtp_url`, use smtp:// with port 587, or smtps:// with port 465."
        return switch result {
        case WSMTP_CANCELLED: "The transfer was cancelled because the node is shutting down."
        case WSMTP_UNKNOWN_HOST:
            "The name of the SMTP server cannot be resolved. Check the host in `email.smtp_url`."
        case WSMTP_UNREACHABLE:
            """
            Cannot connect to the SMTP server. Check the host and the port in `email.smtp_url`, \
            and that the server is running.
            """
        case WSMTP_PROXY_FAILED:
            """
            Cannot reach the SMTP server through `outbound.proxy`. Allow CONNECT to the SMTP port \
            on the proxy, or add the host to `outbound.no_proxy`.
            """
        case WSMTP_TIMED_OUT where step == WSMTP_STEP_CONNECT:
            """
            The SMTP server does not respond. A firewall may block the port, or the port may \
            expect TLS from the start. \(ports)
            """
        case WSMTP_TIMED_OUT: "The SMTP server stopped responding. Check its load and its log."
        case WSMTP_NO_STARTTLS:
            """
            The SMTP server does not offer STARTTLS, which is required. Enable TLS on that server, \
            or choose another port. \(ports)
            """
        case WSMTP_HANDSHAKE_FAILED:
            "The TLS handshake failed. The SMTP server must support TLS 1.2 or later. \(ports)"
        case WSMTP_BAD_CA_FILE:
            "Cannot load the CA certificates. Set `email.ca_file` to a PEM file that the node can read."
        case WSMTP_UNTRUSTED:
            """
            The certificate of the SMTP server is untrusted, has expired or names another host. \
            Use the certificate's name in `email.smtp_url`. For a private CA, set `email.ca_file`.
            """
        case WSMTP_LOGIN_DENIED:
            """
            The SMTP server offers neither PLAIN nor LOGIN authentication. Enable one of them on \
            that server, or use a relay without `email.username`.
            """
        default:
            """
            The server closed the connection or did not reply in SMTP. Check its log, and the port \
            in `email.smtp_url`.
            """
        }
    }
}

extension WSMTPStep {
    /// Whether the server had already accepted the login and the sender.
    var concernsMessage: Bool { self == WSMTP_STEP_RECIPIENT || self == WSMTP_STEP_DATA }
}
