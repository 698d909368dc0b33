package import ChangeFeeds
package import Homeserver
import KeyValue
package import Keyspace
package import MatrixModel
package import MultiRaft
package import Primitives
import Sync

/// Everything that reads and changes nothing: what the endpoints answer, as bytes, with no
/// transport in sight.
///
/// Rows are read through a `ReadView`, and outside this module `latest` is the way to one: a read
/// that must know what was answered before cannot forget to wait for it. A `/sync` is the exception,
/// since its token says what it knows.
///
/// Functions that do not wait run to their end on the calling thread and read the store: call them
/// from the reading pool, never from an event loop or the cooperative pool.
package final class ReadService: Sendable {
    /// Calls back once this node has applied what was committed before the call, in all of these
    /// partitions, or with the reason why nobody can say.
    package typealias Barrier =
        @Sendable ([PartitionID], _ done: @escaping @Sendable (NodeError?) -> Void) -> Void
    /// Has the other nodes hear that somebody types in a room for so many milliseconds, or has stopped.
    package typealias TellTyping =
        @Sendable (_ userID: UserID, _ roomID: RoomID, _ milliseconds: UInt64) -> Void
    /// Runs a job soon, on the reading pool.
    package typealias Execute = @Sendable (@escaping @Sendable () -> Void) -> Void
    /// The same for many at once.
    package typealias ExecuteAll = @Sendable ([@Sendable () -> Void]) -> Void

    package let settings: ReadSettings
    package let map: PartitionMap
    let feed: ChangeFeed
    let now: @Sendable () -> WallTime
    let opened: OpenedContent
    let entrances: RoomEntrances
    private let look: @Sendable () -> StoreView
    private let barrier: Barrier
    let tellTyping: TellTyping
    let currency: Currency
    private let holdsAll: @Sendable () -> Bool
    /// Nil where nobody is told of it.
    package let presence: PresenceBoard?
    let taken: TakenMessages
    private let failed: @Sendable (any Error) -> Void

    /// - Parameters:
    ///   - keys: as the node's key directory has them.
    ///   - look: a fresh look at the store.
    ///   - holdsAll: whether these rows have all that was ever answered: then no leader is asked for it.
    ///   - presence: who is there; nil where nobody is told of it.
    ///   - take: has messages removed that their devices have; calls back when that was decided.
    ///   - failed: told why something could not be read; whoever asked learns only that.
    package init(
        settings: ReadSettings,
        map: PartitionMap,
        feed: ChangeFeed,
        keys: @escaping @Sendable (UInt64) -> KeyLookup,
        barrier: @escaping Barrier,
        look: @escaping @Sendable () -> StoreView,
        now: @escaping @Sendable () -> WallTime,
        tellTyping: @escaping TellTyping = { _, _, _ in },
        currency: Currency = .alone,
        holdsAll: @escaping @Sendable () -> Bool = { false },
        presence: PresenceBoard? = nil,
        take: @escaping TakenMessages.Take = { _, done in done() },
        failed: @escaping @Sendable (any Error) -> Void = { _ in }
    ) {
        self.settings = settings
        self.map = map
        self.feed = feed
        self.barrier = barrier
        self.tellTyping = tellTyping
        self.currency = currency
        self.holdsAll = holdsAll
        self.presence = presence
        taken = TakenMessages(take)
        self.look = look
        self.now = now
        self.failed = failed
        let opened = OpenedContent(
            renderer: EventRenderer(
                opener: EventOpener(keys: keys),
                cacheBytes: settings.cacheBytes,
                failed: failed
            ),
            accounts: AccountCache(max: settings.accountsMax),
            unread: UnreadCounter(max: settings.unreadMax, rowsMax: settings.unreadRowsMax),
            directory: DirectoryCache(bytes: settings.directoryBytes),
            welcomes: RoomWelcomes(bytes: settings.welcomeBytes),
            histories: RoomHistories(bytes: settings.historyBytes)
        )
        self.opened = opened
        entrances = RoomEntrances(max: settings.entrancesMax)
        // Weak, or the node would hold who reads at it, who hold the node.
        feed.observe { [weak opened] change in
            if case .keysDestroyed = change { opened?.forget() }
        }
        if let presence {
            feed.observe { [weak presence] change in
                switch change {
                case .user(let userID, .memberships): presence?.noteRooms(of: userID)
                case .tokensVoided(let userID, let devices): presence?.end(userID, devices: devices)
                case .deactivated(let userID): presence?.end(userID, devices: nil)
                default: break
                }
            }
        }
    }

    var renderer: EventRenderer { opened.renderer }

    /// Messages to devices that had to make room for others, since the start.
    package var messagesDropped: Int { feed.messagesDropped }

    /// For tests: nothing that was opened stays in memory.
    package func forgetOpenedContent() { opened.forget() }

    // MARK: Looking

    /// This node's rows as they are. For syncs, and for what a barrier has gone before.
    func view() -> ReadView { ReadView(service: self, store: look()) }

    /// This node's rows as they are, for who hears of every change by the feed, and reads them again then.
    package func ownView() -> ReadView { view() }

    /// The rows as of now or later, in the partitions of these rooms, users and aliases.
    package func latest(_ ids: some Sequence<some ByteStringRepresentable>) async throws -> ReadView
    {
        try await latest(in: Set(ids.map { map.partition(of: $0) }))
    }

    /// The same in all partitions that are in service.
    package func latestOfAll() async throws -> ReadView {
        try await latest(in: Set(look().served))
    }

    private func latest(in partitions: Set<PartitionID>) async throws -> ReadView {
        if holdsAll() {
            let view = view()
            if view.store.withheld.isDisjoint(with: partitions) { return view }
        }
        let error: NodeError? = await withCheckedContinuation { continuation in
            barrier(partitions.sorted()) { continuation.resume(returning: $0) }
        }
        if let error { throw error }
        return view()
    }

    /// The same in one partition.
    func latest(in partition: PartitionID) async throws -> ReadView {
        try await latest(in: [partition])
    }

    /// The same for who cannot wait in a task. It looks where the barrier calls back.
    package func latest(
        _ ids: some Sequence<some ByteStringRepresentable>,
        _ done: @escaping @Sendable (Result<ReadView, NodeError>) -> Void
    ) {
        barrier(Set(ids.map { map.partition(of: $0) }).sorted()) { [self] error in
            done(error.map { .failure($0) } ?? .success(view()))
        }
    }

    /// Calls back once this node has what was committed in a partition before the call; with false where it
    /// cannot know.
    package func catchUp(_ partition: PartitionID, _ done: @escaping @Sendable (Bool) -> Void) {
        barrier([partition]) { done($0 == nil) }
    }

    /// The rows of a room for a page that begins at a token: with all that the token knows of, or
    /// as of now where it knows of nothing there.
    package func view(of roomID: RoomID, from token: String?) async throws -> ReadView {
        let view = view()
        let partition = map.partition(of: roomID)
        if let place = token.flatMap({ PageToken($0) })?.position(in: partition),
            StreamPosition(place) <= .after(view.applied(partition))
        {
            return view
        }
        return try await latest(in: [partition])
    }

    /// What an access token stands for; nil when it is void. What is found here holds until the feed
    /// says otherwise; what is not is looked for again, since this node's copy of the account may be
    /// behind the login.
    package func session(
        _ tokenMAC: [UInt8],
        in partition: PartitionID
    ) async throws -> TokenOwner? {
        if let known = try ownWord(of: tokenMAC, in: partition) { return known }
        return try await latestSession(tokenMAC, in: partition)
    }

    /// The same with all that was recorded before, at whichever node.
    package func latestSession(
        _ tokenMAC: [UInt8],
        in partition: PartitionID
    ) async throws -> TokenOwner? {
        try await latest(in: [partition]).owner(of: tokenMAC, in: partition)
    }

    /// Whom a login token stands for, if it is there.
    package func account(
        ofLoginToken tokenMAC: [UInt8],
        in partition: PartitionID
    ) async throws -> AccountView? {
        let view = try await latest(in: [partition])
        return try view.reader(partition).loginToken(tokenMAC).flatMap {
            try view.account($0.userID)
        }
    }

    /// What this node's rows say of a token, as they are. They may be behind a logout as well: whoever asks
    /// knows that they are fresh enough.
    package func ownWord(
        of tokenMAC: [UInt8],
        in partition: PartitionID
    ) throws -> TokenOwner? {
        try view().owner(of: tokenMAC, in: partition)
    }

    /// The same for several partitions, with what kept it from knowing.
    func catchUp(
        _ partitions: [PartitionID],
        _ done: @escaping @Sendable (NodeError?) -> Void
    ) {
        barrier(partitions, done)
    }

    /// A first sync is a latest read: of the account, then of the rooms it names. Calls back on the
    /// reading pool when this node holds all that.
    func prepareFirstSync(
        of userID: UserID,
        on execute: @escaping Execute,
        _ done: @escaping @Sendable ((any Error)?) -> Void
    ) {
        barrier([map.partition(of: userID)]) { [self] error in
            execute { [self] in
                if let error { return done(error) }
                do {
                    let view = view()
                    let homes = Set(try view.rooms(of: userID).map { map.partition(of: $0) })
                    // What is out of service is left out of the answer.
                    barrier(homes.intersection(view.served).sorted()) { error in
                        execute { done(error) }
                    }
                } catch {
                    done(error)
                }
            }
        }
    }

    /// Calls back as soon as access tokens of a user are void: those of the devices named, or all of
    /// them. Whoever remembers sessions must heed it at once.
    package func whenTokensEnd(
        _ body: @escaping @Sendable (_ userID: UserID, _ devices: [DeviceID]?) -> Void
    ) {
        feed.observe { change in
            switch change {
            case .tokensVoided(let user, let devices): body(user, devices)
            case .deactivated(let user): body(user, nil)
            default: break
            }
        }
    }

    /// Calls back as soon as a user is locked, or open again.
    package func whenLocked(_ body: @escaping @Sendable (_ userID: UserID) -> Void) {
        feed.observe { change in
            if case .locked(let user) = change { body(user) }
        }
    }

    // MARK: Failures

    /// Runs a reading function and turns the world's failures into answers.
    func answering<Answer>(_ body: () throws -> Answer) throws(MatrixError) -> Answer {
        do {
            return try body()
        } catch let error as MatrixError {
            throw error
        } catch ReadFailure.keyAbsent {
            throw MatrixError(
                .unknown,
                "The encryption key of this room has not reached this server node yet. Try again.",
                status: 503
            )
        } catch let error as StoreError where error.code == .withheld {
            throw .outOfService
        } catch NodeError.outOfService(_) {
            throw .outOfService
        } catch is NodeError {
            throw MatrixError(.unknown, "The server is not ready. Try again later.", status: 503)
        } catch {
            failed(error)
            let why =
                error is ReadFailure
                ? "The stored data for this request is corrupt. Contact your server administrator."
                : "The server cannot read its database"
            throw MatrixError(.unknown, why, status: 500)
        }
    }
}
