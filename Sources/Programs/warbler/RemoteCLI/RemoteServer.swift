import AdminProtocol
import Egress
import MatrixModel
import Primitives
import Synchronization
import Platform

/// An HTTPS client for remote administration. It always verifies the server's certificate and never
/// follows redirects.
struct RemoteServer {
    /// The base URL, such as `https://chat.example.org`.
    let address: String
    /// The PEM certificates to trust instead of the system's trust store.
    let authorities: String?
    let url: NetworkURL

    /// The idle timeout. The server sends a line at least every 10 seconds while a command runs.
    private static let idleTimeoutMilliseconds = 60_000
    private static let responseBytesMax = 1 << 30

    /// Returns nil if the address is invalid or would send a token over a network unencrypted.
    init?(_ text: String, authorities: String?) {
        guard let url = NetworkURL(base: text.contains("://") ? text : "https://" + text),
            url.isSecureOrLoopback
        else { return nil }
        address = url.base
        self.authorities = authorities
        self.url = url
    }

    enum Problem: Error {
        /// The command was not sent.
        case unreachable(String)
        case interrupted(String)
        case refused(AdminFailure)
    }

    /// Posts a form to an OAuth endpoint and returns the JSON response.
    func post(
        _ fields: [(name: String, value: String)],
        to endpoint: String
    ) throws(Problem) -> JSONValue {
        let form = Array(PercentEncoding.form(fields + [("client_id", "warbler")]).utf8)
        var body: [UInt8] = []
        try exchange(.post(form, type: "application/x-www-form-urlencoded"), endpoint) {
            body += $0
            return true
        }
        guard let value = try? JSONValue(adminText: body, isReply: true) else {
            throw .unreachable("the response is not from a Warbler server. Check the address.")
        }
        return value
    }

    /// Runs a command. The response has the same lines as on the local socket, with empty
    /// keep-alive lines between them.
    func call(
        _ request: AdminRequest,
        token: String,
        progress: (JSONValue) -> Void
    ) throws(Problem) -> JSONValue {
        var (line, last) = ([UInt8](), AdminReply?.none)
        try exchange(
            .post(Array(request.line.utf8), type: "application/json"),
            "command",
            token: token
        ) { chunk in
            var rest = chunk[...]
            while let end = rest.firstIndex(of: UInt8(ascii: "\n")) {
                line += rest[..<end]
                rest = rest[(end + 1)...]
                guard !line.isEmpty else { continue }
                last = try? AdminReply(line: line)
                line = []
                guard case .progress(let value) = last else { return false }
                progress(value)
            }
            line += rest
            return true
        }
        switch last {
        case .result(let value): return value
        case .failure(let failure): throw .refused(failure)
        case .progress, nil: throw .interrupted("the server's response is incomplete")
        }
    }

    private enum ExchangeEvent: Sendable {
        case sent
        case chunk([UInt8])
        case end(Result<EgressResponse, EgressFailure>)
    }

    /// Sends one HTTP request and blocks until it ends.
    ///
    /// - Parameter take: Receives each chunk of a successful response on the calling thread, and
    ///   returns whether to continue reading.
    private func exchange(
        _ method: EgressRequest.Method,
        _ endpoint: String,
        token: String? = nil,
        take: ([UInt8]) -> Bool
    ) throws(Problem) {
        guard let url = NetworkURL("\(address)/_matrix/client/unstable/warbler/\(endpoint)") else {
            throw .unreachable("the address is too long")
        }
        var settings = EgressClient.Settings()
        settings.timeoutMilliseconds = Self.idleTimeoutMilliseconds
        settings.responseBytesMax = Self.responseBytesMax
        if !IPAddress.isLoopback(host: url.host) { settings.policy = .environment }
        settings.authorities = authorities.map { Array($0.utf8) }
        let client = EgressClient(settings)
        defer { client.stop() }
        let events = Mutex<[ExchangeEvent]>([])
        let available = Semaphore()
        let enqueue: @Sendable (ExchangeEvent) -> Void = { one in
            events.withLock { $0.append(one) }
            available.signal()
        }
        var request = EgressRequest(method, url)
        request.allowsPrivateAddress = true
        if let token { request.headers = [("Authorization", "Bearer " + token)] }
        request.whenSent = { enqueue(.sent) }
        request.onBodyChunk = { enqueue(.chunk($0)) }
        client.call(request) { enqueue(.end($0)) }
        var wasSent = false
        while true {
            available.wait()
            switch events.withLock({ $0.removeFirst() }) {
            case .sent: wasSent = true
            case .chunk(let chunk): guard take(chunk) else { return }
            case .end(.success(let response)):
                guard response.status == 200 else { throw Self.problem(response) }
                return
            case .end(.failure(let failure)):
                throw wasSent
                    ? .interrupted(Self.errorMessage(failure))
                    : .unreachable(Self.errorMessage(failure))
            }
        }
    }

    private static func problem(_ response: EgressResponse) -> Problem {
        let body = try? JSONValue(adminText: response.body)
        guard let error = body?["error"]?.string, let code = body?["errcode"]?.string else {
            // A proxy that gave up may already have forwarded the request.
            if [502, 504].contains(response.status) {
                return .interrupted("a proxy returned HTTP status \(response.status)")
            }
            let advice =
                response.status == 503
                ? "Try again later." : "Use the address that Matrix clients use."
            return .unreachable("HTTP status \(response.status). \(advice)")
        }
        // The field `error` contains the code in OAuth, but the message in Matrix.
        let errorMessage = body?["error_description"]?.string
        return .refused(
            AdminFailure(code: errorMessage == nil ? code : error, message: errorMessage ?? error)
        )
    }

    private static func errorMessage(_ failure: EgressFailure) -> String {
        switch failure {
        case .unreachable(let reason) where reason.contains("CERTIFICATE_VERIFY_FAILED"):
            """
            the TLS certificate has expired or is not trusted. To trust a private CA, use \
            `warbler login --ca FILE`.
            """
        case .unreachable(let reason) where reason.contains("failedToValidateHostname"):
            "the TLS certificate does not match the host name"
        case .timedOut, .stopped: "the server did not respond for 60 seconds"
        default: failure.description
        }
    }
}
