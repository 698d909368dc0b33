package import MatrixModel
import Primitives
package import Sync
import Synchronization

/// What a sliding sync asks for, beside its position. In a box, for thousands wait with theirs.
package final class SlidingRequest: Sendable {
    let wishes: SlidingWishes
    /// Whether it is worth to be remembered: large ones would fill the memory.
    package let isUsual: Bool
    package init(_ wishes: SlidingWishes, isUsual: Bool = true) {
        self.wishes = wishes
        self.isUsual = isUsual
    }
}

/// What clients asked for lately: they say it all with each request, and most say the same.
final class SlidingRequests: Sendable {
    /// Hardly any client's is longer.
    private static let bytesMax = 4_096
    private let kept = Mutex(RecentEntries<[UInt8], SlidingRequest>(max: 256))

    func removeAll() { kept.withLock { $0.removeAll() } }

    /// - Parameter read: What a body says that was not read yet.
    func request(
        _ body: [UInt8],
        _ read: () throws(MatrixError) -> SlidingWishes
    ) throws(MatrixError) -> SlidingRequest {
        guard body.count <= Self.bytesMax else {
            return SlidingRequest(try read(), isUsual: false)
        }
        if let known = kept.withLock({ $0.find(body) }) { return known }
        let made = SlidingRequest(try read())
        // Who names a message asks so but once.
        if made.wishes.toDevice?.since == nil {
            kept.withLock { $0.keep(made, body) }
        }
        return made
    }
}

extension ReadService {
    /// What the body of a sliding sync asks for.
    /// - Parameter read: Reads a body that is not known.
    package func sliding(
        _ body: [UInt8],
        _ read: () throws(MatrixError) -> SlidingWishes
    ) throws(MatrixError) -> SlidingRequest {
        try opened.slidings.request(body, read)
    }
}

/// `GET /sync`, parameters as they came but for the numbers; or a sliding sync.
package struct SyncRequest: Sendable {
    package var requester: Requester
    package var since: String?
    /// A stored filter's ID, or a filter when it begins with `{`.
    package var filter: String?
    package var fullState: Bool
    package var stateForm: StateForm
    /// Then `since` is its `pos`.
    package private(set) var sliding: SlidingRequest?
    /// Milliseconds to wait for something to tell.
    package var timeout: UInt64

    /// Whether it may be kept until there is something to tell.
    var mayWait: Bool { since != nil && !fullState && timeout > 0 }

    /// Nobody waits longer, whatever they ask.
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

    /// - Parameter position: `pos` of the query.
    package init(
        requester: Requester,
        position: String?,
        timeout: UInt64 = 0,
        _ wishes: SlidingRequest
    ) {
        self.init(requester: requester, since: position, timeout: timeout)
        sliding = wishes
    }

    /// Which of a device's syncs it takes the place of.
    var place: SyncPlace { SyncPlace(device: requester, connection: sliding?.wishes.connection) }

    /// Parameters of the query. `set_presence` is checked: it is no part of what is to be told.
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
        // Told under the name that was asked for: clients look for no other.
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

/// A device has one sync of all rooms, and several sliding ones.
struct SyncPlace: Hashable, Sendable {
    let device: Requester
    /// Nil for the sync of all rooms.
    let connection: ByteString?
}
