import CZlib
import Dispatch
import Egress
import Platform
import Primitives
import Synchronization

/// An HTTP client that follows redirects. Each hop is a new request of an `EgressClient`, which
/// checks the address that it connects to.
struct PageFetcher: Sendable {
    /// A successful response.
    struct Resource {
        /// The URL after all redirects.
        let url: NetworkURL
        let contentType: String
        /// The first `bytesMax` bytes of the decompressed body.
        let body: [UInt8]

        var isComplete: Bool { body.count < PageFetcher.bytesMax }

        /// Whether the resource is declared as HTML, or has no declared type.
        var isPage: Bool {
            let type = contentType.utf8.map { $0 | 0x20 }
            return type.isEmpty || type.starts(with: "text/html".utf8)
                || type.starts(with: "application/xhtml+xml".utf8)
        }
    }

    private static let bytesMax = 1 << 20
    private static let redirectsMax = 5

    private let client: EgressClient
    private let languages: String

    init(_ settings: EgressClient.Settings, languages: String) {
        client = EgressClient(settings)
        self.languages = languages
    }

    /// Fetches a URL, or returns nil after any failure. This function blocks until the deadline at most.
    func fetch(_ first: NetworkURL, until deadline: MonotonicTime) -> Resource? {
        var url = first
        for _ in 0...Self.redirectsMax {
            guard let response = get(url, until: deadline) else { return nil }
            if (200..<300).contains(response.status) {
                let type = response.header("content-type") ?? ""
                return Self.body(of: response).map {
                    Resource(url: url, contentType: type, body: $0)
                }
            }
            guard [301, 302, 303, 307, 308].contains(response.status),
                let location = response.header("location"),
                let next = WebAddress.resolve(location, against: url)
            else { return nil }
            url = next
        }
        return nil
    }

    /// Decompresses the body, because some websites compress it unasked. Returns nil for Brotli and
    /// Zstandard. As in browsers, an unknown coding is ignored.
    private static func body(of response: EgressResponse) -> [UInt8]? {
        switch response.header("content-encoding")?.lowercased() {
        case "br", "zstd": return nil
        case "gzip", "x-gzip", "deflate":
            var body = [UInt8](repeating: 0, count: bytesMax)
            let count = WGZ_unpack(
                response.body,
                UInt32(response.body.count),
                &body,
                UInt32(bytesMax)
            )
            return Array(body[..<count])
        default: return response.body
        }
    }

    private func get(_ url: NetworkURL, until deadline: MonotonicTime) -> EgressResponse? {
        let now = MonotonicTime.now
        guard now < deadline else { return nil }
        var request = EgressRequest(.get, url)
        request.headers = [
            ("Accept", "*/*"), ("Accept-Encoding", "identity"), ("Accept-Language", languages),
        ]
        request.timeoutMilliseconds = Int(deadline.milliseconds(since: now)) + 1
        request.responseBytesMax = Self.bytesMax
        request.truncatesBody = true
        let response = Mutex<EgressResponse?>(nil)
        let finished = DispatchSemaphore(value: 0)
        client.call(request) { result in
            response.withLock { $0 = try? result.get() }
            finished.signal()
        }
        finished.wait()
        return response.withLock { $0 }
    }
}
