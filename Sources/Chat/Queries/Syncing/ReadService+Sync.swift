import ChangeFeeds
import Homeserver
package import MatrixModel
import MatrixRules
import Primitives
import Projections
import Sync

/// A sync request with parsed parameters. Thousands of waiting requests each hold one.
struct PreparedSync: Sendable {
    let requester: Requester
    let account: PartitionID
    /// The validated text of the sync token or sliding position.
    var since: String?
    /// The parsed form of `since`.
    var sincePosition: SincePosition?
    /// Nil for a `/sync` of all rooms.
    let sliding: SlidingRequest?
    /// Whether the client's token is from another timeline or release, or from a lost part of a log,
    /// so that the client may have missed any change.
    var isReset: Bool
    /// The to-device position of a lost token, as far as it is still valid.
    var toDeviceAfterReset = StreamPosition.zero
    let filter: SharedFilter
    let fullState: Bool
    let timeout: UInt64
    /// The arrival time of the request (`ReplicaFreshness.now`).
    let began: MonotonicTime
    /// The number of read barriers that the request may still run for missing keys. Events with new
    /// keys can arrive during a barrier, but a key can also stay unavailable.
    var keyBarriersLeft = 3
    /// False for `ReadService.syncFromRows`.
    var usesRoomTails = true
    /// Whether the change feed has reported a change, so that a pass probably has updates.
    var expectsUpdates = false

    /// Whether the request waits until there is something to send.
    var mayWait: Bool { since != nil && !fullState && timeout > 0 }

    /// Makes this an initial sync if a recovery has lost entries that `token` covers.
    ///
    /// - Returns: Whether the sync was reset.
    mutating func reset(ifLost token: StreamToken?, _ restarts: RestartHistory) -> Bool {
        guard let token, restarts.isLost(token, account: account) else { return false }
        let end = restarts.validEnd(of: account, after: token.recoveries[account])
        toDeviceAfterReset = min(token.toDevice, StreamPosition(end.raw - 1))
        (since, sincePosition, isReset) = (nil, nil, true)
        return true
    }

    /// A copy for the pass that follows a wait.
    var afterWait: PreparedSync {
        var sync = self
        sync.expectsUpdates = true
        return sync
    }
}

/// A client's position, parsed from its token.
final class SincePosition: Sendable {
    let stream: StreamToken
    /// Set for a sliding sync.
    let sliding: SlidingPosition?
    /// The rooms that the sliding sync selected when this node issued the position, if they are kept.
    let selection: SlidingFetch.SettledSelection?

    init(_ stream: StreamToken) {
        self.stream = stream
        sliding = nil
        selection = nil
    }

    init(_ position: SlidingPosition, selection: SlidingFetch.SettledSelection? = nil) {
        stream = position.stream
        sliding = position
        self.selection = selection
    }

    /// The approximate memory size in bytes.
    var cost: Int {
        let exceptions: Int = sliding?.rooms.exceptionCount ?? 0
        return 384 + 32 * stream.positions.count + 64 * exceptions + (selection?.cost ?? 0)
    }
}

/// A parsed filter, shared by all syncs that use it with the same state format.
final class SharedFilter: Sendable {
    let filter: SyncFilter
    let stateForm: StateForm
    /// The `required_state` of a sliding sync, or nil if the filter selects the state.
    let required: RequiredState?
    /// The size of the filter's source text.
    let bytes: Int

    init(
        _ filter: SyncFilter,
        _ stateForm: StateForm,
        _ required: RequiredState? = nil,
        bytes: Int = 0
    ) {
        self.filter = filter
        self.stateForm = stateForm
        self.required = required
        self.bytes = bytes
    }

    /// Returns the filter for a request that specifies none.
    static func all(_ stateForm: StateForm) -> SharedFilter {
        switch stateForm {
        case .before, .required: none
        case .after: noneAfter
        case .afterByProposal: noneAfterByProposal
        }
    }

    static let none = SharedFilter(.none, .before)
    private static let noneAfter = SharedFilter(.none, .after)
    private static let noneAfterByProposal = SharedFilter(.none, .afterByProposal)
}

/// The result of one sync pass.
enum SyncPassResult: Sendable {
    case completed(SyncPass)
    /// The token is ahead of this node, which must first apply at least these positions.
    case behind([StreamToken.Position])
    /// These partitions need a read barrier, after which a response would have to be built again.
    case unconfirmed(Set<PartitionID>)
}

/// The output of one pass over everything that a sync may return.
struct SyncPass: Sendable {
    /// The complete response body, even if it contains no updates.
    let body: [UInt8]
    let isEmpty: Bool
    let subscription: FeedSubscription
    /// The change feed's serial number before the pass. Waiting starts from this number.
    let serial: UInt64
    /// The partitions that may lack writes that were acknowledged before the request arrived.
    let possiblyStale: Set<PartitionID>
    /// Nil if there may be more to send even without new changes.
    let caughtUp: CaughtUpPosition?
}

/// The position of a device that has received everything. A request that resumes from it has
/// nothing to receive until the change feed wakes it.
final class CaughtUpPosition: Sendable {
    /// The content of the response if the request times out without changes.
    enum Idle: Sendable {
        /// The device's key counts as last sent.
        case sync(DeviceSection)
        case sliding(SlidingRequest, lists: [(name: ByteString, count: Int)], SlidingExtensions)
    }

    /// The token that the device received.
    let next: String
    /// The parsed form of `next`.
    let position: SincePosition
    let idle: Idle
    let filter: SharedFilter
    let subscription: FeedSubscription
    let serial: UInt64
    /// Whether the device received to-device messages, which its next pass deletes.
    let hasMessagesToDelete: Bool

    /// Returns nil if there may be more to send even without new changes.
    init?(
        after response: SyncFetch.SyncResponse,
        _ filter: SharedFilter,
        _ listening: FeedListenResult
    ) {
        guard let idle = response.idle else { return nil }
        self.idle = idle
        self.filter = filter
        next = response.next
        position = response.position
        subscription = listening.subscription
        serial = listening.serial
        hasMessagesToDelete = response.hasMessagesToDelete
    }

    var slidingRequest: SlidingRequest? {
        if case .sliding(let request, _, _) = idle { request } else { nil }
    }

    /// The approximate memory size in bytes.
    var cost: Int { 256 + next.utf8.count + position.cost + (slidingRequest?.cost ?? 0) }

    var body: [UInt8] {
        switch idle {
        case .sync(let device):
            var body = SyncBody(now: .zero, reserving: 64)
            return body.finish(nextBatch: next, device)
        case .sliding(_, let lists, let extensions):
            return SlidingBody(now: .zero, lists: lists).finish(position: next, extensions)
        }
    }

    /// Returns whether this position is also caught up for `request`.
    func satisfies(of request: SlidingRequest?) -> Bool {
        switch (idle, request) {
        case (.sync, nil): true
        case (.sliding(let previous, _, _), let request?):
            previous === request || previous.parameters == request.parameters
        default: false
        }
    }
}

extension ReadService {
    /// Runs one pass without waiting, like a sync with a timeout of zero.
    package func sync(_ request: SyncRequest) throws(MatrixError) -> [UInt8] {
        try sync(request, usesRoomTails: true)
    }

    /// Like `sync`, but without room tails and cached unread counts. Tests and the simulator use
    /// the result as the reference for those caches.
    package func syncFromRows(_ request: SyncRequest) throws(MatrixError) -> [UInt8] {
        try sync(request, usesRoomTails: false)
    }

    private func sync(_ request: SyncRequest, usesRoomTails: Bool) throws(MatrixError) -> [UInt8] {
        try mappingErrors {
            var sync = try prepare(request)
            sync.usesRoomTails = usesRoomTails
            guard case .completed(let syncPass) = try syncPass(sync, isLast: true) else {
                preconditionFailure("the last sync pass did not complete")
            }
            return syncPass.body
        }
    }

    func prepare(_ request: SyncRequest) throws -> PreparedSync {
        let sincePosition = try request.since.flatMap {
            try request.sliding == nil
                ? self.sincePosition($0) : self.sincePosition($0, of: request.requester)
        }
        var sync = PreparedSync(
            requester: request.requester,
            account: partition(of: request.requester.userID),
            since: sincePosition == nil ? nil : request.since,
            sincePosition: sincePosition,
            sliding: request.sliding,
            isReset: sincePosition == nil && request.since != nil,
            filter: try syncFilter(request),
            fullState: request.fullState,
            timeout: request.timeout,
            began: freshness.now()
        )
        _ = sync.reset(ifLost: sincePosition?.stream, try restarts())
        return sync
    }

    /// Prepares a request that resumes from a caught-up position with the same filter, or returns
    /// nil. It reads no rows, so it can run on any thread.
    func prepare(_ request: SyncRequest, after caughtUp: CaughtUpPosition) -> PreparedSync? {
        guard request.mayWait, request.since == caughtUp.next,
            caughtUp.satisfies(of: request.sliding),
            knownFilter(request) === caughtUp.filter, isReachable(request.requester.userID)
        else { return nil }
        return PreparedSync(
            requester: request.requester,
            account: partition(of: request.requester.userID),
            since: caughtUp.next,
            sincePosition: caughtUp.position,
            sliding: request.sliding,
            isReset: false,
            filter: caughtUp.filter,
            fullState: false,
            timeout: request.timeout,
            began: freshness.now()
        )
    }

    /// Parses a sync token. A token from another release or from before a restore yields nil and
    /// thus an initial sync, because a client would respond to an error only by sending the token
    /// again.
    private func sincePosition(_ since: String) throws -> SincePosition? {
        switch StreamToken.read(since) {
        case .token(let token):
            token.timelineNumber == settings.timelineNumber ? SincePosition(token) : nil
        case .otherVersion: nil
        case .invalid where synapseToken(since) != nil: nil
        case .invalid:
            throw MatrixError.invalidParam(
                "Invalid since parameter: not a sync token from this server"
            )
        }
    }

    /// Parses a sliding sync position in the same way. A client that restarts receives its rooms
    /// again.
    private func sincePosition(_ position: String, of device: Requester) throws -> SincePosition? {
        switch SlidingPosition.read(position, by: device.userID, device.deviceID) {
        case .position(let known):
            known.stream.timelineNumber == settings.timelineNumber ? SincePosition(known) : nil
        case .otherVersion: nil
        case .unknown where synapseToken(position) != nil: nil
        case .unknown:
            throw MatrixError(
                .unknownPosition,
                "Unknown pos parameter. Restart the sync without pos.",
                status: 400
            )
        }
    }

    private func syncFilter(_ request: SyncRequest) throws -> SharedFilter {
        if let known = knownFilter(request) { return known }
        guard let text = request.filter else { return .all(request.stateForm) }
        let userID = request.requester.userID
        let isInline = Self.isInline(text)
        let content: [UInt8]
        if isInline {
            content = Array(text.utf8)
        } else {
            guard let stored = try view().filter(userID, text) else {
                throw MatrixError.noSuchFilter
            }
            content = stored
        }
        var key = Self.filterKey(text, request)
        if !isInline, content.count <= Self.commonFilterBytesMax {
            key = caches.filters.share(key, text: String(decoding: content, as: UTF8.self))
            if let known = caches.filters.find(key) { return known }
        }
        let document: JSONDocument
        do {
            document = try JSONDocument(
                parsing: content,
                limits: isInline ? JSONLimits() : .stored
            )
        } catch {
            throw MatrixError.invalidParam("filter must be a filter ID or a JSON object")
        }
        let filter = try SyncFilter(parsing: document.root)
        let made = SharedFilter(filter, request.stateForm, bytes: content.count)
        if isInline { try made.filter.checkIDs() }
        caches.filters.keep(made, key)
        return made
    }

    private static var commonFilterBytesMax: Int { 2_048 }

    private func knownFilter(_ request: SyncRequest) -> SharedFilter? {
        guard let text = request.filter else { return SharedFilter.all(request.stateForm) }
        return caches.filters.find(Self.filterKey(text, request))
    }

    private static func isInline(_ filter: String) -> Bool {
        filter.utf8.first == UInt8(ascii: "{")
    }

    private static func filterKey(_ text: String, _ request: SyncRequest) -> FilterCache.Key {
        FilterCache.Key(
            text: ByteString(text),
            owner: isInline(text) ? "" : ByteString(request.requester.userID),
            stateForm: request.stateForm
        )
    }

    // MARK: Sync passes

    /// Subscribes to the change feed and then builds a response.
    ///
    /// A room whose keys have not reached this node is deferred to a later sync with the rest of
    /// its partition, so that the token does not skip it.
    ///
    /// - Parameter isLast: Whether to respond with what this node has, even if the client's token
    ///   is ahead in the partition of a room.
    /// - Parameter isPeek: Whether to use only data in memory. See `peek`.
    func syncPass(
        _ sync: PreparedSync,
        isLast: Bool,
        isPeek: Bool = false
    ) throws -> SyncPassResult {
        var sync = sync
        var deferred: Set<PartitionID> = []
        var lacksKey = false
        while true {
            let staleness = stalenessCheck(for: sync.requester.userID, arrivingAt: sync.began)
            let listening = try listen(sync, isPeek: isPeek)
            var view = isPeek ? peek() : view()
            view.usesRoomTails = sync.usesRoomTails
            view.unreadPool = UnreadBudget.Pool(eventLoop: view.eventLoopBudget)
            view.syncMemory = syncMemory.reservation()
            // Rooms in these partitions are not reported as left. They resume when the partition is
            // back in service.
            let withheld = view.store.withheld
            deferred.formUnion(withheld)
            let account = try account(sync, listening, view)
            try view.eventLoopBudget?.spend(account.memberships.count * EventLoopBudget.workPerRoom)
            let restarts = try restarts(mayBlock: !isPeek)
            let fetch = SyncFetch(sync, listening, view, account, restarts)
            // The restart may have happened while the request was waiting.
            if sync.reset(ifLost: fetch.since, restarts) {
                guard !isPeek else { throw WouldBlock() }
                continue
            }
            let missing = fetch.missing.filter { !deferred.contains($0.partition) }
            // A membership can refer to a lost position until its room's partition opens.
            let stalled = try Set(missing.map(\.partition)).filter {
                try staleness.unreachable.contains($0) || restarts.pendingCuts[$0] != nil
                    || view.isClosed($0)
            }
            if !missing.isEmpty, !isLast {
                let awaited = missing.filter { !stalled.contains($0.partition) }
                guard awaited.isEmpty else { return .behind(awaited) }
                // Rooms would be missing from the full state and would never be sent.
                if sync.fullState, sync.since != nil { throw MatrixError.behind }
            }
            // A member event in an unreachable partition would hold back all later changes of the
            // account until the partition returns.
            if !sync.fullState || sync.since == nil {
                deferred.formUnion(stalled)
            }
            let homes = account.rooms.value.partitions.lazy.map(\.partition)
            if let since = fetch.since, fetch.isAccountAhead {
                // If this node merely lags, the client's next request can reach a better one.
                guard stalled.contains(sync.account), !sync.fullState else {
                    throw MatrixError.behind
                }
                // The user has left the rooms of the partitions that the token omits.
                deferred.formUnion(homes.filter { since[$0] == nil })
            }
            var stalePartitions = staleness.possiblyStale(
                sync.account,
                account.rooms.value,
                applied: fetch.applied
            )
            if !isLast, sync.expectsUpdates || !sync.mayWait,
                !stalePartitions.isSubset(of: withheld)
            {
                return .unconfirmed(stalePartitions.subtracting(withheld))
            }
            do {
                let response = try fetch.compose(deferring: deferred)
                try view.eventLoopBudget?.checkResponse(bytes: response.body.count)
                // Otherwise the client would look connected although nothing can arrive.
                if response.isEmpty, sync.since != nil,
                    staleness.unreachable.contains(sync.account),
                    homes.allSatisfy({ staleness.unreachable.contains($0) || deferred.contains($0) }
                    )
                {
                    throw MatrixError.behind
                }
                // With the latest keys, the deferred rooms can be sent.
                if lacksKey, staleness.mayLackKeys, sync.keyBarriersLeft > 0 {
                    stalePartitions.insert(.keys)
                }
                return .completed(
                    SyncPass(
                        body: response.body,
                        isEmpty: response.isEmpty,
                        subscription: listening.subscription,
                        serial: listening.serial,
                        possiblyStale: stalePartitions.subtracting(withheld),
                        caughtUp: missing.isEmpty && deferred.isEmpty
                            ? CaughtUpPosition(after: response, sync.filter, listening) : nil
                    )
                )
            } catch let failure as PartitionDeferred {
                // Each iteration defers one more partition, so the loop terminates.
                guard deferred.insert(failure.partition).inserted else { throw failure.cause }
                lacksKey = true
            }
        }
    }

    /// Runs a pass on in-memory data only, for callers that must not block, such as an event loop.
    /// Returns nil if that is not sufficient, or if the pass exceeds its `EventLoopBudget`.
    func peek(_ sync: PreparedSync) -> SyncPass? {
        guard case .completed(let syncPass)? = try? syncPass(sync, isLast: false, isPeek: true)
        else {
            return nil
        }
        return syncPass
    }

    private func peek() -> ReadView {
        var view = self.view()
        view.store = view.store.withoutRows()
        view.eventLoopBudget = EventLoopBudget()
        return view
    }

    private func listen(_ sync: PreparedSync, isPeek: Bool) throws -> FeedListenResult {
        let user = sync.requester.userID
        // The feed drops the subscription again if the account's partition is replaced meanwhile.
        while true {
            let listening = feed.listen(userID: user, account: sync.account, now: now())
            guard listening.isNew else { return listening }
            guard !isPeek else { throw WouldBlock() }
            feed.follow(listening.subscription, rooms: try view().rooms(of: user))
        }
    }

    private func account(
        _ sync: PreparedSync,
        _ listening: FeedListenResult,
        _ view: ReadView
    ) throws -> AccountCache.Account {
        let user = sync.requester.userID
        return try caches.accounts.account(
            sync.requester,
            listening.account,
            at: min(view.applied(sync.account), listening.bound(sync.account)),
            memberships: { try view.memberships(of: user) },
            preferences: { try view.preferences(of: user) },
            keyChanges: { try view.reader(sync.account).keyUpdates(for: user) },
            deviceCounts: {
                try view.reader(sync.account).deviceCounts(user, sync.requester.deviceID)
            }
        )
    }
}

extension ReadView {
    /// Returns the user's custom push rules with the log index that set them, or nil if the user
    /// has not changed the defaults.
    func pushRules(of user: UserID) throws -> (version: LogIndex, rules: PushRules, bytes: Int)? {
        let stored = try storedAccountData(user, nil, "m.push_rules")
        guard let content = stored.value else { return nil }
        // Unparsable rules fall back to the defaults, so that they cannot prevent syncing.
        let view = try? JSONDocument(parsing: content).root
        return (stored.index, PushRules(user: user, stored: view), content.count)
    }

    fileprivate func memberships(of user: UserID) throws -> RoomMemberships {
        RoomMemberships(
            try home(of: user).memberships(user).map { roomID, row in
                RoomMembership(
                    roomID: roomID,
                    partition: row.roomPartition,
                    membership: Membership(row.membership) ?? .leave,
                    previous: Membership(row.previous),
                    index: row.index,
                    entered: row.entered,
                    position: row.position.raw,
                    isForgotten: row.isForgotten,
                    sender: row.sender == user ? nil : row.sender
                )
            }
        )
    }

    func preferences(of user: UserID) throws -> AccountCache.NotificationPreferences {
        let own = try pushRules(of: user)
        let ignored = try ignored(by: user)
        let blocks = try blocksInvitations(user)
        return AccountCache.NotificationPreferences(
            version: max(own?.version ?? .zero, ignored.index, blocks.index),
            rules: own.map { PushRuleSet($0.rules) } ?? .defaults,
            storedRuleBytes: own?.bytes,
            ignored: ignored.value,
            blocksInvitations: blocks.value
        )
    }

    /// Returns whether a user blocks all invitations.
    func blocksInvitations(_ user: UserID) throws -> Stored<Bool> {
        let stored = try storedAccountData(user, nil, "m.invite_permission_config")
        let action = stored.value.flatMap { try? JSONDocument(parsing: $0).root }?["default_action"]
        return Stored(value: action?.isString("block") == true, index: stored.index)
    }

    /// Returns the users whom a user ignores. Only their state events are shown.
    func ignored(by user: UserID) throws -> Stored<Set<UserID>> {
        let stored = try storedAccountData(user, nil, "m.ignored_user_list")
        let content = stored.value.flatMap { try? JSONDocument(parsing: $0).root }
        let keys = content?["ignored_users"].map { $0.members.map(\.key) } ?? []
        // A longer string is not a user ID, and is costly to hash.
        let users = keys.lazy.filter { $0.utf8.count <= identifierBytesMax }.map(
            UserID.init(trusted:)
        )
        return Stored(value: Set(users).subtracting([user]), index: stored.index)
    }
}

/// An error that ends `ReadService.peek`, because the pass needs a request thread.
struct WouldBlock: Error {}

/// An error for a room that cannot be served at present. Its partition is deferred to a later sync.
struct PartitionDeferred: Error {
    let partition: PartitionID
    let cause: ReadFailure
}

extension MatrixError {
    static let noSuchFilter = MatrixError.invalidParam("Filter not found")
}
