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
        /// The first `bytesMax` bytes of the body.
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

    init(_ settings: EgressClient.Settings) { client = EgressClient(settings) }

    /// Fetches a URL, or returns nil after any failure. This function blocks until the deadline at most.
    func fetch(_ first: NetworkURL, until deadline: MonotonicTime) -> Resource? {
        var url = first
        for _ in 0...Self.redirectsMax {
            guard let response = get(url, until: deadline) else { return nil }
            if response.status == 200 {
                let type = response.header("content-type") ?? ""
                return Resource(url: url, contentType: type, body: response.body)
            }
            guard [301, 302, 303, 307, 308].contains(response.status),
                let location = response.header("location"),
                let next = WebAddress.resolve(location, against: url)
            else { return nil }
            url = next
        }
        return nil
    }

    private func get(_ url: NetworkURL, until deadline: MonotonicTime) -> EgressResponse? {
        let now = MonotonicTime.now
        guard now < deadline else { return nil }
        var request = EgressRequest(.get, url)
        request.headers = [("Accept", "*/*"), ("Accept-Encoding", "identity")]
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
