import ChangeFeeds
package import MatrixModel
import Primitives
package import Sync
import Synchronization

/// The parameters of a sliding sync, apart from its position. This is a class so that thousands of
/// waiting requests can share instances.
package final class SlidingRequest: Sendable {
    let parameters: SlidingSyncParameters
    /// The rooms whose typing and receipts the client wants at once, because it has subscribed to them.
    let openRooms: Set<RoomID>
    /// Whether the request is small enough to keep until the device's next request.
    package let isCacheable: Bool
    /// The source of `parameters`, if it is known and the request is cacheable.
    private let body: [UInt8]?

    /// The largest cacheable body. Clients repeat their required state for each subscription.
    private static let bodyBytesMax = 32 << 10

    package init(_ parameters: SlidingSyncParameters, body: [UInt8]? = nil) {
        self.parameters = parameters
        let wantsSignals = parameters.typing != nil || parameters.receipts != nil
        openRooms = wantsSignals ? Set(parameters.subscriptions.map(\.roomID)) : []
        isCacheable = body?.count ?? 0 <= Self.bodyBytesMax
        self.body = isCacheable ? body : nil
    }

    /// The approximate memory size in bytes.
    var cost: Int { 256 + 3 * (body?.count ?? 0) }

    func hasBody(_ other: [UInt8]) -> Bool {
        body == other
    }

    /// The changes that can produce a response. Sliding sync has no presence, and a connection for
    /// encryption requests no rooms.
    var feedScope: FeedScope {
        parameters.lists.isEmpty && parameters.subscriptions.isEmpty && parameters.typing == nil
            ? .account : .rooms
    }
}

/// A cache of parsed sliding sync bodies. Clients repeat the whole body in each request, and most
/// bodies are identical.
final class SlidingRequestCache: Sendable {
    /// A longer body has subscriptions, so other devices do not send it.
    private static let bodyBytesMax = 4_096

    private let cache = Mutex(GenerationalCache<[UInt8], SlidingRequest>(max: 256))

    func removeAll() { cache.withLock { $0.removeAll() } }

    /// - Parameter read: Parses a body that is not cached.
    func request(
        _ body: [UInt8],
        _ read: () throws(MatrixError) -> SlidingSyncParameters
    ) throws(MatrixError) -> SlidingRequest {
        guard body.count <= Self.bodyBytesMax else {
            return SlidingRequest(try read(), body: body)
        }
        if let known = cache.withLock({ $0.find(body) }) { return known }
        let made = SlidingRequest(try read(), body: body)
        // A body with a to-device token belongs to one device, so it is not cached.
        if made.parameters.toDevice?.since == nil {
            cache.withLock { $0.keep(made, body) }
        }
        return made
    }
}

extension ReadService {
    /// Returns the parsed body of a sliding sync.
    ///
    /// - Parameter read: Parses a body that is not cached.
    package func sliding(
        _ body: [UInt8],
        _ read: () throws(MatrixError) -> SlidingSyncParameters
    ) throws(MatrixError) -> SlidingRequest {
        try caches.slidingRequests.request(body, read)
    }
}

/// The parameters of `GET /sync` or of a sliding sync. The token and filter are not parsed yet.
package struct SyncRequest: Sendable {
    package var requester: Requester
    package var since: String?
    /// The ID of a stored filter, or an inline filter if it starts with `{`.
    package var filter: String?
    package var fullState: Bool
    package var stateForm: StateForm
    /// Set for a sliding sync, in which case `since` is its `pos`.
    package private(set) var sliding: SlidingRequest?
    /// The time to wait for updates, in milliseconds.
    package var timeout: UInt64

    /// Whether the request may wait until there is something to send.
    var mayWait: Bool { since != nil && !fullState && timeout > 0 }

    /// The upper limit for `timeout`.
    package static let timeoutMax: UInt64 = 120_000

    package init(
        requester: Requester,
        since: String? = nil,
        filter: String? = nil,
        fullState: Bool = false,
        stateForm: StateForm = .before,
        timeout: UInt64 = 0
    ) {
        self.requester = requester
        self.since = since.flatMap { $0.isEmpty ? nil : $0 }
        self.filter = filter.flatMap { $0.isEmpty ? nil : $0 }
        self.fullState = fullState
        self.stateForm = stateForm
        self.timeout = min(timeout, Self.timeoutMax)
    }

    /// - Parameter position: The `pos` query parameter.
    package init(
        requester: Requester,
        position: String?,
        timeout: UInt64 = 0,
        _ parameters: SlidingRequest
    ) {
        self.init(requester: requester, since: position, timeout: timeout)
        sliding = parameters
    }

    /// The connection to which the request belongs. The request supersedes older syncs on that
    /// connection.
    var connectionID: SyncConnectionID {
        SyncConnectionID(device: requester, connection: sliding?.parameters.connection)
    }

    /// Parses the query parameters. `set_presence` is only validated, because it does not affect
    /// the response.
    package init(
        requester: Requester,
        query: (String) -> String?
    ) throws(MatrixError) {
        let timeout = query("timeout").flatMap { $0.isEmpty ? nil : $0 }
        if let timeout, Int64(timeout).map({ $0 < 0 }) ?? true {
            throw .invalidParam("timeout must be a non-negative number of milliseconds")
        }
        func flag(_ name: String) throws(MatrixError) -> Bool {
            switch query(name) {
            case "true": true
            case nil, "", "false": false
            default: throw .invalidParam("\(name) must be true or false")
            }
        }
        let fullState = try flag("full_state")
        // The response uses the field name that the client requested, because clients look for no
        // other.
        let isAfter = try flag("use_state_after")
        let isAfterByProposal = try flag("org.matrix.msc4222.use_state_after")
        switch query("set_presence") {
        case nil, "", "online", "offline", "unavailable": break
        default: throw .invalidParam("set_presence must be online, offline or unavailable")
        }
        self.init(
            requester: requester,
            since: query("since"),
            filter: query("filter"),
            fullState: fullState,
            stateForm: isAfter ? .after : isAfterByProposal ? .afterByProposal : .before,
            timeout: timeout.flatMap { UInt64($0) } ?? 0
        )
    }
}

/// The identifier of a sync connection. A device has one for `/sync` and can have several for
/// sliding sync.
struct SyncConnectionID: Hashable, Sendable {
    let device: Requester
    /// Nil for `/sync`.
    let connection: ByteString?
}
