package import ChangeFeeds
import Configuration
package import Homeserver
import KeyValue
package import MatrixModel
package import MultiRaft
import Platform
package import Primitives
package import Projections
import Sync
import Synchronization

/// The service for all read-only queries. It produces response bodies as bytes and is independent
/// of the transport.
///
/// Rows are read through a `ReadView`. Other modules obtain one from `latest`, which waits for the
/// read barrier, so a read cannot accidentally miss an acknowledged write. `/sync` is the
/// exception, because its token records what the client has seen. In a multi-region cluster, a
/// caller can ask for a weaker `ReadConsistency`.
///
/// Functions that do not wait read the store synchronously. Call them from the read pool, never
/// from an event loop or the cooperative pool.
package final class ReadService: Sendable {
    /// A read barrier. It calls `done` when this node has applied everything that was committed in
    /// the given partitions before the call, or with the error that prevented confirming this.
    package typealias Barrier =
        @Sendable ([PartitionID], _ done: @escaping @Sendable (NodeError?) -> Void) -> Void
    /// Notifies the other nodes that a user is typing in a room for the given number of
    /// milliseconds, or has stopped.
    package typealias BroadcastTyping =
        @Sendable (_ userID: UserID, _ roomID: RoomID, _ milliseconds: UInt64) -> Void
    /// Schedules a job on the read pool.
    package typealias Execute = @Sendable (@escaping @Sendable () -> Void) -> Void
    /// Schedules several jobs on the read pool at once.
    package typealias ExecuteAll = @Sendable ([@Sendable () -> Void]) -> Void

    package let settings: ReadSettings
    package let map: PartitionMap
    let directory: AccountDirectory
    /// The numbers of sync responses and room sections since the start.
    package let counters = SyncCounters()
    let feed: ChangeFeed
    let now: @Sendable () -> WallTime
    let caches: DecryptedCaches
    let roomAccessCache: RoomAccessCache
    /// The replacements of upgraded rooms whose tombstones no longer name them.
    let unnamedUpgrades = Mutex(GenerationalCache<RoomID, RoomID>(max: 20_000))
    /// The context of old files, which only events from before the index of references affect.
    let uploadContexts = Mutex(GenerationalCache<MediaID, UploadContext>(max: 20_000))
    let syncMemory: SyncMemory
    private let makeStoreView: @Sendable () -> StoreView
    let barrier: Barrier
    let broadcastTyping: BroadcastTyping
    let freshness: ReplicaFreshness
    /// The search index, or nil while the node has none.
    let searchIndex = Mutex<SearchIndex?>(nil)
    /// The key IDs of the accounts that are locked on this node alone.
    let localLocks = Mutex<Set<UInt64>>([])
    let restartHistory = Mutex(RestartHistory())
    let localReads = Mutex(LocalReadPolicy())
    private let isAlwaysCurrent: @Sendable () -> Bool
    /// The presence state, or nil if presence is disabled.
    package let presence: PresenceTracker?
    package let toDeviceCleaner: ToDeviceCleaner
    let inboxUsage = Mutex(InboxUsageCache())
    private let failed: @Sendable (any Error) -> Void

    /// Creates a read service from its dependencies.
    ///
    /// - Parameter keys: Looks up a key in the node's key directory.
    /// - Parameter makeStoreView: Returns a new view of the state store.
    /// - Parameter isAlwaysCurrent: Returns whether the local rows contain every acknowledged
    ///   write, in which case no read barrier is needed.
    /// - Parameter presence: The presence state, or nil if presence is disabled.
    /// - Parameter deleteToDevice: Deletes delivered to-device messages, and calls back when their
    ///   commands have been decided.
    /// - Parameter failed: Receives the cause of a read failure. The client receives only a generic
    ///   error.
    package init(
        settings: ReadSettings,
        map: PartitionMap,
        homes: (any AccountDirectory.Storage)? = nil,
        feed: ChangeFeed,
        keys: @escaping @Sendable (UInt64) -> KeyLookup,
        barrier: @escaping Barrier,
        makeStoreView: @escaping @Sendable () -> StoreView,
        now: @escaping @Sendable () -> WallTime,
        broadcastTyping: @escaping BroadcastTyping = { _, _, _ in },
        freshness: ReplicaFreshness = .singleNode,
        isAlwaysCurrent: @escaping @Sendable () -> Bool = { false },
        presence: PresenceTracker? = nil,
        deleteToDevice: @escaping ToDeviceCleaner.DeleteMessages = { $1(Array($0.indices)) },
        failed: @escaping @Sendable (any Error) -> Void = { _ in }
    ) {
        self.settings = settings
        self.map = map
        directory = AccountDirectory(map, storage: homes)
        self.feed = feed
        self.barrier = barrier
        self.broadcastTyping = broadcastTyping
        self.freshness = freshness
        self.isAlwaysCurrent = isAlwaysCurrent
        self.presence = presence
        toDeviceCleaner = ToDeviceCleaner(deleteToDevice)
        self.makeStoreView = makeStoreView
        self.now = now
        self.failed = failed
        let caches = DecryptedCaches(
            renderer: EventRenderer(
                decryptor: EventDecryptor(keys: keys),
                cacheBytes: settings.caches.bytes(for: .events),
                failed: failed
            ),
            filters: FilterCache(bytes: settings.caches.bytes(for: .filters)),
            accounts: AccountCache(bytes: settings.caches.bytes(for: .accounts)),
            deviceKeys: DeviceKeyCaches(bytes: settings.caches.bytes(for: .deviceKeys)),
            sortKeys: RoomSortKeyCache(
                max: settings.caches.entries(for: .roomSortKeys, bytesEach: 96)
            ),
            unread: UnreadCounter(settings),
            tails: RoomTailCache(bytes: settings.caches.bytes(for: .rooms)),
            directory: DirectoryCache(bytes: settings.directoryBytes),
            initialSyncRooms: InitialSyncRoomCache(
                bytes: settings.caches.bytes(for: .initialSyncs)
            ),
            histories: RoomHistoryCache(bytes: settings.historyBytes)
        )
        self.caches = caches
        syncMemory = SyncMemory(settings)
        roomAccessCache = RoomAccessCache(
            max: settings.caches.entries(for: .roomAccess, bytesEach: 768)
        )
        // The reference is weak to avoid a retain cycle between the node and its readers.
        feed.observe { [weak caches] change in
            switch change {
            case .keysDestroyed, .partitionReplaced: caches?.removeAll()
            default: caches?.directory.handle(change)
            }
        }
        if let presence {
            feed.observe { [weak presence] change in
                switch change {
                case .user(let userID, .memberships): presence?.invalidateRooms(of: userID)
                case .partitionReplaced: presence?.invalidateAllRooms()
                case .tokensRevoked(let userID, let devices):
                    presence?.end(userID, devices: devices)
                case .deactivated(let userID): presence?.end(userID, devices: nil)
                default: break
                }
            }
        }
    }

    var renderer: EventRenderer { caches.renderer }

    /// The number of to-device messages that were dropped from full inboxes since the start.
    package var messagesDropped: Int { feed.messagesDropped }

    /// Removes all decrypted content from memory. For tests.
    package func clearDecryptedCaches() { caches.removeAll() }

    /// Returns the partition of an account, a room or an alias, without reading the store.
    package func partition(of id: some ByteStringRepresentable) -> PartitionID {
        directory.partition(of: id)
    }

    /// The partitions that store accounts and their files.
    package var accountPartitions: [PartitionID] { directory.partitions }

    // MARK: Views

    /// Returns a view of the local rows without a read barrier. Use it for syncs, or after a
    /// barrier.
    func view() -> ReadView {
        let replacementCount = feed.replacementCount
        return ReadView(service: self, store: makeStoreView(), replacementCount: replacementCount)
    }

    /// Returns a view of the local rows without a read barrier, for callers that follow the change
    /// feed and read again after each change.
    package func localView() -> ReadView { view() }

    /// Returns a view that contains all acknowledged writes in the partitions of these rooms, users
    /// and aliases, or the writes that `consistency` requires.
    package func latest(
        _ ids: some Sequence<some ByteStringRepresentable>,
        _ consistency: ReadConsistency = .linearizable
    ) async throws -> ReadView {
        let ids = Array(ids)
        let known = Set(ids.map { partition(of: $0) })
        let view = try await latest(in: known, consistency)
        let moved = ids.filter { !known.contains(partition(of: $0)) }
        // The barrier on a name's hash partition has revealed a new regional account.
        return moved.isEmpty ? view : try await latest(moved, consistency)
    }

    /// Like `latest`, for all partitions that are in service.
    package func latestOfAll(
        _ consistency: ReadConsistency = .linearizable
    ) async throws -> ReadView {
        try await latest(in: Set(makeStoreView().served), consistency)
    }

    /// Returns a view that contains all acknowledged writes to aliases. It does not depend on the
    /// partitions of regions.
    package func latestOfShared() async throws -> ReadView {
        try await latest(in: Set(makeStoreView().served.filter(map.isShared)), .linearizable)
    }

    /// Returns a view of all accounts and aliases.
    ///
    /// - Parameter consistency: By default, the view contains all acknowledged writes, except those
    ///   to the accounts of an unreachable region. Pass `.linearizable` before a destructive step.
    package func latestOfAccounts(_ consistency: ReadConsistency? = nil) async throws -> ReadView {
        let served = Set(makeStoreView().served)
        let view = try await latest(in: served.filter(map.isShared), consistency ?? .linearizable)
        let regional = served.intersection(accountPartitions).filter { !map.isShared($0) }
        guard !regional.isEmpty else { return view }
        return try await latest(in: regional, consistency ?? .confirmedIfReachable)
    }

    func latest(
        in partitions: Set<PartitionID>,
        _ consistency: ReadConsistency
    ) async throws -> ReadView {
        if let view = viewWithoutBarrier(of: partitions) { return view }
        let trace = RequestTrace.beginSpan(.barrier)
        defer { trace?.endSpan() }
        let error: NodeError? = await withCheckedContinuation { continuation in
            catchUp(partitions, consistency) { continuation.resume(returning: $0) }
        }
        if let error { throw error }
        let view = view()
        // A closed partition may still lack a lock, a logout or a legal hold.
        if consistency == .linearizable, try partitions.contains(where: view.isClosed) {
            throw NodeError.unconfirmed
        }
        return view
    }

    /// Returns a view that contains all acknowledged writes in the partitions, or nil if that needs
    /// a read barrier.
    package func viewWithoutBarrier(of partitions: some Sequence<PartitionID>) -> ReadView? {
        guard isAlwaysCurrent() else { return nil }
        let view = view()
        return view.store.withheld.isDisjoint(with: partitions) ? view : nil
    }

    /// Returns a view that contains all acknowledged writes in one partition.
    package func latest(in partition: PartitionID) async throws -> ReadView {
        try await latest(in: [partition], .linearizable)
    }

    /// A callback form of `latest` for callers that are not in a task. The view is created on the
    /// thread on which the barrier completes.
    package func latest(
        _ ids: some Sequence<some ByteStringRepresentable>,
        _ consistency: ReadConsistency = .linearizable,
        _ done: @escaping @Sendable (Result<ReadView, NodeError>) -> Void
    ) {
        let ids = Array(ids)
        let known = Set(ids.map { partition(of: $0) })
        catchUp(known, consistency) { [self] error in
            if let error { return done(.failure(error)) }
            let moved = ids.filter { !known.contains(partition(of: $0)) }
            if moved.isEmpty { done(.success(view())) } else { latest(moved, consistency, done) }
        }
    }

    /// Calls `done` when this node has applied everything that was committed in a partition before
    /// the call. Passes false if that cannot be confirmed.
    package func catchUp(_ partition: PartitionID, _ done: @escaping @Sendable (Bool) -> Void) {
        catchUp([partition], .linearizable) { done($0 == nil) }
    }

    /// Returns a view for a page of a room that starts at `token`. The local view is used if it has
    /// reached the token's position in the room's partition. Otherwise this waits for a read
    /// barrier.
    ///
    /// - Parameter consistency: The consistency of a page without such a position.
    package func view(
        of roomID: RoomID,
        from token: String?,
        _ consistency: ReadConsistency = .linearizable
    ) async throws -> ReadView {
        let view = view()
        let partition = map.partition(of: roomID)
        guard let offset = token.flatMap({ PageToken($0) })?.position(in: partition) else {
            return try await latest(in: [partition], consistency)
        }
        if StreamPosition(offset) <= .after(view.applied(partition)) { return view }
        return try await latest(in: partition)
    }

    /// Returns the owner of an access token, or nil if the token is invalid.
    ///
    /// A local hit is valid until the change feed reports otherwise. A miss is retried after a read
    /// barrier, because the local replica may not have applied the login yet.
    package func session(
        _ tokenMAC: [UInt8],
        in partition: PartitionID
    ) async throws -> TokenOwner? {
        if let known = try localOwner(of: tokenMAC, in: partition) { return known }
        return try await latestSession(tokenMAC, in: partition)
    }

    /// Returns the owner of an access token after a read barrier.
    package func latestSession(
        _ tokenMAC: [UInt8],
        in partition: PartitionID
    ) async throws -> TokenOwner? {
        try await latest(in: partition).owner(of: tokenMAC, in: partition)
    }

    /// Returns the account to which a login token belongs, or nil if the token does not exist.
    package func account(
        ofLoginToken tokenMAC: [UInt8],
        in partition: PartitionID
    ) async throws -> AccountView? {
        let view = try await latest(in: partition)
        return try view.reader(partition).loginToken(tokenMAC).flatMap {
            try view.account($0.userID)
        }
    }

    /// Returns the owner of an access token from the local replica. The replica may not have
    /// applied a logout yet, so the caller must know that it is fresh enough.
    package func localOwner(
        of tokenMAC: [UInt8],
        in partition: PartitionID
    ) throws -> TokenOwner? {
        try view().owner(of: tokenMAC, in: partition)
    }

    /// Runs the read barriers for an initial sync: first for the account's partition, then for the
    /// partitions of its rooms. Calls `done` on the read pool.
    func prepareFirstSync(
        of userID: UserID,
        on execute: @escaping Execute,
        _ done: @escaping @Sendable ((any Error)?) -> Void
    ) {
        catchUp([partition(of: userID)], .local(userID)) { [self] error in
            execute { [self] in
                if let error { return done(error) }
                do {
                    let view = view()
                    let partitions = Set(try view.rooms(of: userID).map { partition(of: $0) })
                    // Partitions that are out of service are omitted from the response.
                    catchUp(partitions.intersection(view.served), .local(userID)) { error in
                        execute { done(error) }
                    }
                } catch {
                    done(error)
                }
            }
        }
    }

    /// Calls `body` as soon as the access tokens of the given devices are revoked. Session caches
    /// must drop those tokens immediately.
    package func whenTokensEnd(
        _ body: @escaping @Sendable (_ userID: UserID, _ devices: [DeviceID]) -> Void
    ) {
        feed.observe { change in
            if case .tokensRevoked(let user, let devices) = change { body(user, devices) }
        }
    }

    /// Replaces the accounts that are locked on this node alone, which are named by their key IDs.
    ///
    /// - Parameter user: The user whose state changes, or nil before the node serves requests.
    package func setLocalLocks(_ keyIDs: Set<UInt64>, changing user: UserID?) {
        localLocks.withLock { $0 = keyIDs }
        if let user { feed.publishLocalLock(of: user) }
    }

    /// Calls `body` as soon as a user is locked or unlocked.
    package func whenLocked(_ body: @escaping @Sendable (_ userID: UserID) -> Void) {
        feed.observe { change in
            switch change {
            case .locked(let user), .deactivated(let user): body(user)
            default: break
            }
        }
    }

    /// Calls `body` when a Raft snapshot or a new replica has replaced the rows of a partition. The
    /// other observers are not called for the differences, such as revoked tokens.
    package func whenPartitionReplaced(_ body: @escaping @Sendable (PartitionID) -> Void) {
        feed.observe { change in
            #if PLANTED_BUGS
            if PlantedBug.installationKeepsSessions.isActive { return }
            #endif
            if case .partitionReplaced(let partition) = change { body(partition) }
        }
    }

    // MARK: Failures

    /// Runs a read and converts internal errors to Matrix errors.
    func mappingErrors<Value>(_ body: () throws -> Value) throws(MatrixError) -> Value {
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
