import ChangeFeeds
import Homeserver
import Keyspace
package import MatrixModel
import MatrixRules
import Primitives
import Projections
import Sync
import Synchronization

/// A sync whose parameters are read: what a waiting request keeps. Small, for thousands wait.
struct PreparedSync: Sendable {
    let requester: Requester
    let account: PartitionID
    /// A stream token's text, or a sliding position's, known to be good: a quarter of the size of what it says.
    let since: String?
    /// What it says, while it is looked at.
    var place: SincePlace?
    /// Nil for a sync of all rooms.
    let sliding: SlidingRequest?
    /// Its client came with a position of another time: it may have missed anything.
    let startsAnew: Bool
    let filter: FilterBox
    let fullState: Bool
    let timeout: UInt64
    /// When it came (`Currency.now`).
    let began: MonotonicTime

    /// Whether it is kept until there is something to tell.
    var mayWait: Bool { since != nil && !fullState && timeout > 0 }

    /// As it is kept until then.
    var atRest: PreparedSync {
        var sync = self
        sync.place = nil
        return sync
    }
}

/// Where a client was left, read from what it came with.
final class SincePlace: Sendable {
    let stream: StreamToken
    /// Of a sliding sync.
    let sliding: SlidingPosition?

    init(_ stream: StreamToken) {
        self.stream = stream
        sliding = nil
    }

    init(_ position: SlidingPosition) {
        stream = position.stream
        sliding = position
    }
}

/// A parsed filter, shared by all syncs that use it and are told the state alike.
final class FilterBox: Sendable {
    let filter: SyncFilter
    let stateForm: StateForm
    /// What a sliding sync tells of the state; nil where the filter says that.
    let required: RequiredState?
    /// How long the words are that it was read from.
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

    /// For who named no filter.
    static func all(_ stateForm: StateForm) -> FilterBox {
        switch stateForm {
        case .before, .required: none
        case .after: noneAfter
        case .afterByProposal: noneAfterByProposal
        }
    }

    static let none = FilterBox(.none, .before)
    private static let noneAfter = FilterBox(.none, .after)
    private static let noneAfterByProposal = FilterBox(.none, .afterByProposal)
}

/// What came of a look.
enum SyncSight: Sendable {
    case seen(SyncLook)
    /// The token comes from a node that knows more than this one has applied: up to here, at least.
    case behind([StreamToken.Position])
}

/// One look at everything a sync may tell.
struct SyncLook: Sendable {
    /// The whole answer, also when it has nothing to tell.
    let body: [UInt8]
    let isEmpty: Bool
    let subscription: FeedSubscription
    /// What the feed had counted before the look: waiting starts from here.
    let serial: UInt64
    /// Partitions that something may be missing of that was answered before the request came.
    let doubtful: Set<PartitionID>
    /// Nil where there may be more to tell though nothing happens.
    let rest: SyncRest?
}

/// Where a sync left a device that was told all there is: whoever comes back from there has nothing to hear before
/// the feed rings.
struct SyncRest: Sendable {
    /// What it is answered when nothing happened until its time is up, beside its place.
    enum Idle: Sendable {
        /// What it was told of its keys.
        case sync(DeviceSection)
        case sliding(SlidingRequest, lists: [(name: ByteString, count: Int)], SlidingExtensions)
    }

    /// The token it was given.
    let next: String
    let idle: Idle
    let filter: FilterBox
    let subscription: FeedSubscription
    let serial: UInt64

    var body: [UInt8] {
        switch idle {
        case .sync(let device):
            SyncBody(now: .zero, reserving: 64).finish(nextBatch: next, device)
        case .sliding(_, let lists, let extensions):
            SlidingBody(now: .zero, lists: lists).finish(position: next, extensions)
        }
    }

    /// Whether there is nothing more to tell to who asks for this.
    func isAll(of request: SlidingRequest?) -> Bool {
        switch (idle, request) {
        case (.sync, nil): true
        case (.sliding(let told, _, _), let request?):
            told === request || told.wishes == request.wishes
        default: false
        }
    }
}

extension ReadService {
    /// One look, without waiting: a sync with a time-out of zero.
    package func sync(_ request: SyncRequest) throws(MatrixError) -> [UInt8] {
        try answering {
            guard case .seen(let look) = try look(prepare(request), isLast: true) else {
                preconditionFailure("a last look tells what there is")
            }
            return look.body
        }
    }

    func prepare(_ request: SyncRequest) throws -> PreparedSync {
        let place = try request.since.flatMap {
            try request.sliding == nil ? self.place($0) : self.place($0, of: request.requester)
        }
        return PreparedSync(
            requester: request.requester,
            account: map.partition(of: request.requester.userID),
            since: place == nil ? nil : request.since,
            place: place,
            sliding: request.sliding,
            startsAnew: place == nil && request.since != nil,
            filter: try syncFilter(request),
            fullState: request.fullState,
            timeout: request.timeout,
            began: currency.now()
        )
    }

    /// The same for who comes back from where they were left, with the same filter. Nothing is read for it: it may
    /// run anywhere.
    func prepare(_ request: SyncRequest, after rest: SyncRest) -> PreparedSync? {
        guard request.mayWait, request.since == rest.next, rest.isAll(of: request.sliding),
            knownFilter(request) === rest.filter
        else { return nil }
        return PreparedSync(
            requester: request.requester,
            account: map.partition(of: request.requester.userID),
            since: rest.next,
            sliding: request.sliding,
            startsAnew: false,
            filter: rest.filter,
            fullState: false,
            timeout: request.timeout,
            began: currency.now()
        )
    }

    /// A client can do nothing about a token of another release or of the time before a restore but
    /// send it again: it gets a first sync, as if it had none.
    private func place(_ since: String) throws -> SincePlace? {
        switch StreamToken.read(since) {
        case .token(let token):
            token.incarnation == settings.incarnation ? SincePlace(token) : nil
        case .otherVersion: nil
        case .garbage:
            throw MatrixError.invalidParam(
                "Invalid since parameter: not a sync token from this server"
            )
        }
    }

    /// The same for a sliding sync. One that starts anew is told its rooms anew.
    private func place(_ position: String, of device: Requester) throws -> SincePlace? {
        switch SlidingPosition.read(position, by: device.userID, device.deviceID) {
        case .position(let known):
            known.stream.incarnation == settings.incarnation ? SincePlace(known) : nil
        case .otherVersion: nil
        case .unknown:
            throw MatrixError(
                .unknownPosition,
                "Unknown pos parameter. Restart the sync without pos.",
                status: 400
            )
        }
    }

    private func syncFilter(_ request: SyncRequest) throws -> FilterBox {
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
        // Each user's client stores its own copy: those who ask for the same are told the same.
        let common = FilterCache.Key(
            text: ByteString(String(decoding: content, as: UTF8.self)),
            owner: "*",
            stateForm: request.stateForm
        )
        let isCommon = !isInline && content.count <= Self.commonFilterBytesMax
        if isCommon, let known = opened.filters.find(common) {
            opened.filters.keep(known, Self.filterKey(text, request))
            return known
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
        let made = FilterBox(filter, request.stateForm, bytes: content.count)
        if isInline { try made.filter.checkIDs() }
        if isCommon { opened.filters.keep(made, common) }
        opened.filters.keep(made, Self.filterKey(text, request))
        return made
    }

    private static var commonFilterBytesMax: Int { 2_048 }

    private func knownFilter(_ request: SyncRequest) -> FilterBox? {
        guard let text = request.filter else { return FilterBox.all(request.stateForm) }
        return opened.filters.find(Self.filterKey(text, request))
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

    // MARK: Looking

    /// Listens, then looks. Rooms whose keys are not on this node yet are left for a later sync,
    /// with everything else of their partition, so that the token does not pass over them.
    ///
    /// - Parameters:
    ///   - isLast: It is answered with what this node can tell, even if the client knows more.
    ///   - isGlance: See `glance`.
    func look(
        _ sync: PreparedSync,
        isLast: Bool,
        isGlance: Bool = false
    ) throws -> SyncSight {
        var held: Set<PartitionID> = []
        while true {
            let doubt = Doubt(currency, since: sync.began)
            let listening = try listen(sync, isGlance: isGlance)
            var view = isGlance ? glance() : view()
            view.unreadPool = UnreadBudget.Pool()
            // Their rooms are not told as left: they are told again once they are back.
            let withheld = view.store.withheld
            held.formUnion(withheld)
            let account = try account(sync, listening, view)
            guard !isGlance || account.standings.count <= Self.glanceRoomsMax else {
                throw TakesLonger()
            }
            let fetch = SyncFetch(sync, listening, view, account)
            let missing = fetch.missing.filter { !held.contains($0.partition) }
            guard missing.isEmpty || isLast else { return .behind(missing) }
            do {
                let answer = try fetch.compose(holding: held)
                var homes = doubt.about(sync.account, account.standings)
                // With the latest keys, what is held for them can be told.
                if held != withheld { homes.formUnion(doubt.about(.keys, [])) }
                return .seen(
                    SyncLook(
                        body: answer.body,
                        isEmpty: answer.isEmpty,
                        subscription: listening.subscription,
                        serial: listening.serial,
                        doubtful: homes.subtracting(withheld),
                        rest: missing.isEmpty && held.isEmpty
                            ? answer.idle.map {
                                SyncRest(
                                    next: answer.next,
                                    idle: $0,
                                    filter: sync.filter,
                                    subscription: listening.subscription,
                                    serial: listening.serial
                                )
                            } : nil
                    )
                )
            } catch let failure as SyncHeld {
                // Each round holds one more partition, so this ends.
                guard held.insert(failure.partition).inserted else { throw failure.cause }
            }
        }
    }

    /// A look at what is in memory, for who must not wait, as an event loop. Nil where that is not all.
    func glance(_ sync: PreparedSync) -> SyncLook? {
        guard case .seen(let look)? = try? look(sync, isLast: false, isGlance: true) else {
            return nil
        }
        return look
    }

    private func glance() -> ReadView { ReadView(service: self, store: view().store.withoutRows()) }

    private struct TakesLonger: Error {}
    private static let glanceRoomsMax = 64

    private func listen(_ sync: PreparedSync, isGlance: Bool) throws -> FeedListening {
        let user = sync.requester.userID
        let listening = feed.listen(userID: user, account: sync.account, now: now())
        guard listening.isNew else { return listening }
        guard !isGlance else { throw TakesLonger() }
        feed.follow(listening.subscription, rooms: try view().rooms(of: user))
        return feed.listen(userID: user, account: sync.account, now: now())
    }

    private func account(
        _ sync: PreparedSync,
        _ listening: FeedListening,
        _ view: ReadView
    ) throws -> AccountCache.Account {
        let user = sync.requester.userID
        return try opened.accounts.account(
            user,
            listening.account,
            at: min(view.applied(sync.account), listening.bound(sync.account)),
            standings: { try view.standings(of: user) },
            wishes: { try view.wishes(of: user) },
            devices: {
                let rows = view.reader(sync.account)
                return AccountCache.Devices(
                    tallies: try rows.deviceTallies(of: user),
                    news: try rows.keyNews(for: user)
                )
            }
        )
    }
}

extension ReadView {
    /// The user's own rules with the index that set them; nil while they changed nothing.
    func pushRules(of user: UserID) throws -> (version: LogIndex, rules: PushRules)? {
        let stored = try storedAccountData(user, nil, "m.push_rules")
        guard let content = stored.value else { return nil }
        // Rules that cannot be read leave the defaults: they must not keep anybody from syncing.
        let view = try? JSONDocument(parsing: content).root
        return (stored.index, PushRules(user: user, stored: view))
    }

    fileprivate func standings(of user: UserID) throws -> RoomStandings {
        RoomStandings(
            try home(of: user).memberships(user).map { roomID, row in
                RoomStanding(
                    roomID: roomID,
                    partition: row.roomPartition,
                    membership: Membership(row.membership) ?? .leave,
                    previous: Membership(row.previous),
                    index: row.index,
                    entered: row.entered,
                    position: row.position.raw,
                    isForgotten: row.isForgotten
                )
            }
        )
    }

    func wishes(of user: UserID) throws -> AccountCache.Wishes {
        let own = try pushRules(of: user)
        let ignored = try ignored(by: user)
        return AccountCache.Wishes(
            version: max(own?.version ?? .zero, ignored.index),
            rules: own.map { PushRuleSet($0.rules) } ?? .defaults,
            areDefaults: own == nil,
            ignored: ignored.value
        )
    }

    /// Whom a user ignores. But for state, nothing they send is shown.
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

/// A room that cannot be served right now: its partition waits for a later sync.
struct SyncHeld: Error {
    let partition: PartitionID
    let cause: ReadFailure
}

/// Parsed filters: a stored one never changes.
final class FilterCache: Sendable {
    struct Key: Hashable {
        /// The filter itself, or its ID.
        let text: ByteString
        /// Whose ID it is; empty for a filter itself, `*` for one that was stored.
        let owner: ByteString
        let stateForm: StateForm
    }

    private let kept = Mutex(RecentCosts<Key, FilterBox>(max: 16 << 20))

    func find(_ key: Key) -> FilterBox? { kept.withLock { $0.find(key) } }
    func keep(_ filter: FilterBox, _ key: Key) {
        kept.withLock { $0.keep(filter, key, cost: parsedCost(filter.bytes)) }
    }
    func removeAll() { kept.withLock { $0.removeAll() } }
}

extension MatrixError {
    static let noSuchFilter = MatrixError.invalidParam("Filter not found")
}
