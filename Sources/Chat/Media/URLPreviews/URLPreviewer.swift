import Dispatch
package import Egress
package import MatrixModel
import Platform
package import Primitives

/// The preview of a web page or an image. A text that the page lacks is empty.
package struct URLPreview: Sendable {
    package var title = ""
    package var description = ""
    package var siteName = ""
    /// The thumbnail, and the URL from which it can be created again.
    package var image: (source: NetworkURL, thumbnail: ScaledImage)?

    fileprivate var byteCount: Int {
        title.utf8.count + description.utf8.count + siteName.utf8.count
            + (image?.thumbnail.bytes.count ?? 0)
    }
}

/// A service that creates previews of URLs and caches them in memory. It stores and logs nothing.
///
/// A node creates up to 16 previews concurrently, and one at a time for each user. Concurrent
/// requests for one URL share a fetch.
package final class URLPreviewer: Sendable {
    /// An error that indicates that this machine cannot parse pages safely.
    struct Unavailable: Error, CustomStringConvertible {
        let description: String
    }

    /// The result of a request for a preview.
    package enum Outcome: Sendable {
        case found(URLPreview)
        /// There is no preview. The cause is omitted, because it could reveal internal hosts.
        case failed
        /// The queue of the user or of the node is full, or the request waited too long in it.
        case overloaded
    }

    private static let threads = 16
    /// The number of concurrent parsers and image decoders, which need far more memory than fetches.
    private static let sandboxesMax = 2
    /// The time for all requests of one preview: the page, its image and their redirects.
    private static let fetchMilliseconds: UInt64 = 10_000
    /// The longest wait in the queue, and for a free sandbox.
    private static let waitMilliseconds: UInt64 = 20_000
    private static let cacheBytesMax = 64 << 20
    /// An upper bound for the memory of a cache entry's two URLs and its bookkeeping.
    private static let entryBytes = 6 << 10
    private static let previewMilliseconds: UInt64 = 3_600_000
    private static let failureMilliseconds: UInt64 = 60_000

    private let parser: PageParser
    /// Nil if libvips is not installed. Previews then have no images.
    private let decoder: ImageDecoder?
    private let fetcher: PageFetcher
    private let jobs: SharedJobs<NetworkURL, Outcome>
    private let sandboxes = DispatchSemaphore(value: sandboxesMax)
    private let cache = ExpiringCache<NetworkURL, Outcome>(costMax: cacheBytesMax)

    /// Creates the service and its threads.
    ///
    /// - Parameter blocked: Public networks that are never contacted.
    /// - Parameter languages: The value of the `Accept-Language` header.
    /// - Parameter secrets: Files and directories that the sandbox must not be able to read.
    /// - Throws: If `xmllint` or the sandbox does not work.
    package init(
        _ policy: EgressPolicy,
        blocked: [IPNetwork],
        languages: String,
        protecting secrets: [String]
    ) throws {
        guard !MachineAddresses.all(includingLoopback: true).isEmpty else {
            throw Unavailable(
                description: "cannot list this machine's addresses; allow AF_NETLINK sockets"
            )
        }
        parser = try PageParser(protecting: secrets)
        decoder = try ImageDecoder(protecting: secrets)
        var settings = EgressClient.Settings()
        settings.policy = policy
        settings.allowsPublicPlainHTTP = true
        settings.isBlockedAddress = { address in
            // A request to the machine's own address would bypass its firewall.
            let own = MachineAddresses.all(includingLoopback: true)
            return own.isEmpty || own.contains { IPAddress($0) == address }
                || blocked.contains { $0.contains(address) }
        }
        // A DNS lookup cannot be cancelled, so it may occupy its thread after the deadline.
        settings.resolverThreads = Self.threads
        fetcher = PageFetcher(settings, languages: languages)
        jobs = SharedJobs(threads: Self.threads, waitingMax: 1_000, perUserMax: 50, niceness: 10)
    }

    /// Rejects all queued and future jobs. The HTTP client keeps running, because it enforces the
    /// deadlines of the jobs that have started.
    package func stop() { jobs.stop() }

    /// Returns the cached outcome for a URL, if there is one.
    package func cached(_ url: NetworkURL) -> Outcome? { cache.value(for: url) }

    /// Returns the preview of a URL, and creates it if it is not cached.
    ///
    /// - Parameter user: The requesting user, for fair scheduling.
    package func preview(of url: NetworkURL, for user: UserID) async -> Outcome {
        if let outcome = cached(url) { return outcome }
        let latestStart = MonotonicTime.now.adding(milliseconds: Self.waitMilliseconds)
        let outcome = await jobs.outcome(of: url, for: user) { [self] in
            // Another job may have created the preview in the meantime.
            if let outcome = cached(url) { return outcome }
            return MonotonicTime.now < latestStart ? keep(make(url), for: url) : .overloaded
        }
        return outcome ?? .overloaded
    }

    private func keep(_ outcome: Outcome, for url: NetworkURL) -> Outcome {
        var (cost, lifetime) = (Self.entryBytes, Self.failureMilliseconds)
        switch outcome {
        case .overloaded: return outcome
        case .failed: break
        case .found(let preview):
            cost += preview.byteCount
            lifetime = Self.previewMilliseconds
        }
        cache.insert(outcome, for: url, cost: cost, lifetime: lifetime)
        return outcome
    }

    private func make(_ url: NetworkURL) -> Outcome {
        let deadline = MonotonicTime.now.adding(milliseconds: Self.fetchMilliseconds)
        guard let resource = fetcher.fetch(url, until: deadline) else { return .failed }
        guard ImageKind(resource.body) == nil else { return makeImage(resource, from: url) }
        guard resource.isPage else { return .failed }
        let text = PageEncoding.decode(resource.body, contentType: resource.contentType)
        guard let parsed = inSandbox({ try parser.summary(of: text) }) else { return .overloaded }
        guard let page = try? parsed.get() else { return .failed }
        var preview = URLPreview(
            title: page.title,
            description: page.description,
            siteName: page.siteName
        )
        let base = WebAddress.resolve(page.base, against: resource.url) ?? resource.url
        if decoder != nil, !page.image.isEmpty,
            let source = WebAddress.resolve(page.image, against: base),
            case .found(let image) = image(at: source, until: deadline)
        {
            preview.image = image.image
        }
        return preview.byteCount > 0 ? .found(preview) : .failed
    }

    /// Returns the preview of a page's image, and caches it for the download that follows.
    private func image(at url: NetworkURL, until deadline: MonotonicTime) -> Outcome {
        if let outcome = cached(url) { return outcome }
        guard let resource = fetcher.fetch(url, until: deadline) else { return .failed }
        let outcome = makeImage(resource, from: url)
        // A failure is not cached. Otherwise, a page could suppress the preview of any other page
        // by naming that page as its image.
        guard case .found = outcome else { return outcome }
        return keep(outcome, for: url)
    }

    private func makeImage(_ resource: PageFetcher.Resource, from url: NetworkURL) -> Outcome {
        guard let decoder, resource.isComplete else { return .failed }
        let size = ThumbnailSize.fitting(width: 640, height: 480, isCropped: false)
        guard let scaled = inSandbox({ try decoder.scale(resource.body, to: size) }) else {
            return .overloaded
        }
        guard let thumbnail = try? scaled.get() else { return .failed }
        return .found(URLPreview(image: (url, thumbnail)))
    }

    /// Runs `work` once a sandbox is free. Returns nil if none becomes free in time.
    private func inSandbox<Value>(_ work: () throws -> Value) -> Result<Value, any Error>? {
        let limit = DispatchTime.now() + .milliseconds(Int(Self.waitMilliseconds))
        guard sandboxes.wait(timeout: limit) == .success else { return nil }
        defer { sandboxes.signal() }
        return Result(catching: work)
    }
}
