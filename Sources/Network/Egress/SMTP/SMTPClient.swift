import CCurl
package import Configuration
import Primitives
import Synchronization

/// A client that submits messages to the configured SMTP server, under the outbound policy.
///
/// It is thread-safe. Each concurrent caller uses its own connection, which stays open for later
/// messages. Only the configuration file selects the host, so a private address is allowed.
package final class SMTPClient: Sendable {
    /// A libcurl handle, which belongs either to `idle` or to one caller.
    private final class Connection: @unchecked Sendable {
        let handle: OpaquePointer
        init(_ handle: OpaquePointer) { self.handle = handle }
        deinit { WSMTP_destroy(handle) }
    }

    /// The context of the C callback.
    private final class Cancellation {
        let isCancelled: () -> Bool
        init(_ isCancelled: @escaping () -> Bool) { self.isCancelled = isCancelled }
    }

    private let settings: Configuration.Email
    private let sender: MailboxAddress
    private let url: String
    private let proxy: EgressPolicy.Proxy?
    private let policyFailure: SMTPFailure?
    private let idle = Mutex<[Connection]>([])
    private let lastResult = Mutex<Result<Void, SMTPFailure>?>(nil)

    /// Creates a client without connecting. Returns nil if email is not configured.
    package init?(_ configuration: Configuration) {
        let (email, policy) = (configuration.email, EgressPolicy(configuration.outbound))
        guard let server = email.server, let sender = email.from.flatMap({ MailboxAddress($0) })
        else { return nil }
        settings = email
        self.sender = sender
        // libcurl sends the path as the argument of EHLO, which must be a domain name.
        let host = configuration.server.publicURL?.host
        let ownName = host.flatMap { IPAddress($0) == nil ? $0 : nil } ?? sender.domain
        let scheme = server.isSecure ? "smtps" : "smtp"
        url = "\(scheme)://\(HostAndPort.bracketed(server.host)):\(server.port)/\(ownName)"
        // Plaintext must not leave this machine. libcurl resolves localhost without DNS.
        proxy = email.isLocalRelay ? nil : policy.proxy(for: server.host)
        let refusal =
            "The outbound policy blocks the SMTP server. Add \(server.host) to `outbound.allowed_hosts`."
        policyFailure = policy.allows(server.host) ? nil : SMTPFailure(.server, refusal)
    }

    /// Whether the server was usable in the last attempt, or nil if that is unknown.
    package var serverState: Result<Void, SMTPFailure>? {
        if let policyFailure { return .failure(policyFailure) }
        return lastResult.withLock { $0 }
    }

    /// Sends a message, and blocks until the server has accepted it.
    ///
    /// - Parameter isCancelled: Ends the transfer within about a second if it returns true.
    @available(*, noasync, message: "This function blocks. Call it from a job or a worker pool.")
    package func send(
        _ message: MIMEMessage,
        isCancelled: @escaping () -> Bool = { false }
    ) throws(SMTPFailure) {
        if let policyFailure { throw policyFailure }
        guard let bytes = message.encoded(from: sender) else {
            throw SMTPFailure(
                .recipientPermanent,
                "The recipient's address is not valid. Check the spelling of the address."
            )
        }
        let reused = idle.withLock { $0.popLast() }
        try transfer(bytes, to: message.to, reusing: reused, Cancellation(isCancelled))
    }

    /// Closes the idle connections.
    package func disconnect() { idle.withLock { $0 = [] } }

    private func transfer(
        _ bytes: [UInt8],
        to recipient: String,
        reusing reused: Connection?,
        _ cancellation: Cancellation
    ) throws(SMTPFailure) {
        guard let connection = reused ?? makeConnection() else {
            throw SMTPFailure(
                .server,
                "Cannot use libcurl. Install version 7.85 or later with SMTP."
            )
        }
        defer { withExtendedLifetime((connection, cancellation)) {} }
        let result = WSMTP_send(
            connection.handle,
            sender.text,
            recipient,
            bytes,
            bytes.count,
            { Unmanaged<Cancellation>.fromOpaque($0!).takeUnretainedValue().isCancelled() },
            Unmanaged.passUnretained(cancellation).toOpaque()
        )
        if result == WSMTP_SENT {
            lastResult.withLock { $0 = .success(()) }
            return idle.withLock { $0.append(connection) }
        }
        let step = WSMTP_step(connection.handle)
        // Servers limit the idle time of a connection and the number of its messages.
        if reused != nil, result != WSMTP_CANCELLED, !step.concernsMessage {
            return try transfer(bytes, to: recipient, reusing: nil, cancellation)
        }
        let failure = SMTPFailure(
            result,
            at: step,
            reply: String(cString: WSMTP_reply(connection.handle))
        )
        if failure.scope == .server, result != WSMTP_CANCELLED {
            lastResult.withLock { $0 = .failure(failure) }
        }
        throw failure
    }

    private func makeConnection() -> Connection? {
        // libcurl decodes the proxy's credentials.
        let login = proxy?.credentials?
            .split(separator: ":", maxSplits: 1, omittingEmptySubsequences: false)
            .map { PercentEncoding.encode(String($0)) }
        let proxyURL = proxy.map { "http://\(HostAndPort.bracketed($0.host)):\($0.port)" }
        let (password, proxyUser, proxyPassword) = (
            settings.password?.revealed, login?.first, login?.last
        )
        let handle = WSMTP_create(
            url,
            !settings.isLocalRelay,
            settings.authorityFile,
            settings.username,
            password,
            proxyURL,
            proxyUser,
            proxyPassword
        )
        return handle.map { Connection($0) }
    }
}
