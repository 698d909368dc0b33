import AdminProtocol
import Egress
import Primitives
import Synchronization
import Platform

/// A server that is asked over HTTPS. Its certificate is always checked, and no redirect is followed.
struct RemoteServer {
    /// `https://chat.example.org`
    let address: String
    /// Certificates as PEM that are trusted in the place of the system's.
    let authorities: String?
    let url: EgressURL

    /// The server says something every 10 s while a command runs.
    private static let silenceMilliseconds = 60_000
    private static let answerBytesMax = 1 << 30

    /// Nil for what is no address, or would send a token over a network unencrypted.
    init?(_ text: String, authorities: String?) {
        var address = text.contains("://") ? text : "https://" + text
        while address.hasSuffix("/") { address.removeLast() }
        guard let url = EgressURL(address), !address.contains("?"),
            url.isSecure || IPAddress.isLoopback(host: url.host)
        else { return nil }
        self.address = address
        self.authorities = authorities
        self.url = url
    }

    enum Problem: Error {
        /// Nothing was asked.
        case unreachable(String)
        case interrupted(String)
        case refused(AdminFailure)
    }

    /// Asks one of OAuth's endpoints.
    func post(
        _ fields: [(name: String, value: String)],
        to endpoint: String
    ) throws(Problem) -> AdminValue {
        let form = Array(PercentEncoding.form(fields + [("client_id", "warbler")]).utf8)
        var body: [UInt8] = []
        try exchange(.post(form, type: "application/x-www-form-urlencoded"), endpoint) {
            body += $0
            return true
        }
        guard let value = try? AdminValue(parsing: body, isReply: true) else {
            throw .unreachable("the response is not from a Warbler server. Check the address.")
        }
        return value
    }

    /// The same lines as on the local socket, with empty ones between them.
    func call(
        _ request: AdminRequest,
        token: String,
        progress: (AdminValue) -> Void
    ) throws(Problem) -> AdminValue {
        var (line, last) = ([UInt8](), AdminReply?.none)
        try exchange(
            .post(Array(request.line.utf8), type: "application/json"),
            "command",
            token: token
        ) { piece in
            var rest = piece[...]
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

    private enum News: Sendable {
        case sent
        case piece([UInt8])
        case end(Result<EgressAnswer, EgressFailure>)
    }

    /// - Parameter take: gets the body of a good answer as it comes, on this thread, and says whether more is wanted.
    private func exchange(
        _ method: EgressRequest.Method,
        _ endpoint: String,
        token: String? = nil,
        take: ([UInt8]) -> Bool
    ) throws(Problem) {
        guard let url = EgressURL("\(address)/_matrix/client/unstable/warbler/\(endpoint)") else {
            throw .unreachable("the address is too long")
        }
        var settings = EgressClient.Settings()
        settings.timeoutMilliseconds = Self.silenceMilliseconds
        settings.answerBytesMax = Self.answerBytesMax
        settings.authorities = authorities.map { Array($0.utf8) }
        let client = EgressClient(settings)
        defer { client.stop() }
        let news = Mutex<[News]>([])
        let came = Semaphore()
        let tell: @Sendable (News) -> Void = { one in
            news.withLock { $0.append(one) }
            came.signal()
        }
        var request = EgressRequest(method, url)
        request.mayBeInside = true
        if let token { request.headers = [("Authorization", "Bearer " + token)] }
        request.whenSent = { tell(.sent) }
        request.hear = { tell(.piece($0)) }
        client.call(request) { tell(.end($0)) }
        var wasSent = false
        while true {
            came.wait()
            switch news.withLock({ $0.removeFirst() }) {
            case .sent: wasSent = true
            case .piece(let piece): guard take(piece) else { return }
            case .end(.success(let answer)):
                guard answer.status == 200 else { throw Self.problem(answer) }
                return
            case .end(.failure(let failure)):
                throw wasSent
                    ? .interrupted(Self.words(failure)) : .unreachable(Self.words(failure))
            }
        }
    }

    private static func problem(_ answer: EgressAnswer) -> Problem {
        let body = try? AdminValue(parsing: answer.body)
        guard let error = body?["error"]?.string, let code = body?["errcode"]?.string else {
            // A proxy that gave up may have passed the request on.
            if [502, 504].contains(answer.status) {
                return .interrupted("a proxy returned HTTP status \(answer.status)")
            }
            let advice =
                answer.status == 503
                ? "Try again later." : "Use the address that Matrix clients use."
            return .unreachable("HTTP status \(answer.status). \(advice)")
        }
        // OAuth has its code where Matrix has its words.
        let words = body?["error_description"]?.string
        return .refused(AdminFailure(code: words == nil ? code : error, message: words ?? error))
    }

    private static func words(_ failure: EgressFailure) -> String {
        switch failure {
        case .unreachable(let why) where why.contains("CERTIFICATE_VERIFY_FAILED"):
            """
            the TLS certificate has expired or is not trusted. To trust a private CA, use \
            `warbler login --ca FILE`.
            """
        case .unreachable(let why) where why.contains("failedToValidateHostname"):
            "the TLS certificate does not match the host name"
        case .timedOut, .stopped: "the server did not respond for 60 seconds"
        default: failure.description
        }
    }
}
