import ChangeFeeds
import Encryption
import Homeserver
import KeyValue
import MatrixModel
import MultiRaft
import Primitives
import Projections
import Queries
import Sync
import Synchronization
import TestLiterals

/// A test fixture that provides a node's state store and read service without a running node.
///
/// It encrypts facts as the leader would, applies them to an in-memory store and publishes the
/// changes to the change feed. The clock advances only when a test changes it.
final class SyncWorld: @unchecked Sendable {
    let map = PartitionMap(count: 4)
    let store = MemoryKeyValueStore(families: [.state])
    let feed: ChangeFeed
    let clock = Mutex<WallTime>(1_700_000_000_000)
    private(set) var service: ReadService!
    /// The number of rows that queries have fetched or scanned.
    let reads = RowCount()
    /// The number of rows that were fetched or scanned while applying entries.
    let applyReads = RowCount()
    /// The number of read failures that the service has reported.
    let failures = Atomic<Int>(0)
    /// The partitions that reads waited for, in order.
    private(set) var awaited: [PartitionID] = []
    /// All log entries of each partition, so that other nodes can apply the same entries.
    private(set) var log: [PartitionID: [Entry]] = [:]
    private var projectors: [PartitionID: Projector] = [:]
    private var applied: [PartitionID: LogIndex] = [:]
    private var secrets: [UInt64: KeyLookup] = [:]
    private var userKeys: [UserID: UInt64] = [:]
    private var rooms: [RoomID: Room] = [:]
    private var nextKey: UInt64 = 1
    private var nextEvent: UInt64 = 0

    struct Entry {
        let facts: [Fact]
        let clock: HybridTimestamp
    }

    struct Room {
        let keyID: UInt64
        var version: String
        var depth: UInt64 = 0
        var clock = TimelineClock()
    }

    init(settings: ReadSettings? = nil, hasPresence: Bool = false) {
        feed = ChangeFeed { _ in }
        service = ReadService(
            settings: settings ?? ReadSettings(serverName: "t", timelineNumber: 1),
            map: map,
            feed: feed,
            keys: { [unowned self] in key($0) },
            barrier: { [unowned self] partitions, done in
                awaited += partitions
                done(nil)
            },
            makeStoreView: { [unowned self] in makeView() },
            now: { [unowned self] in clock.withLock { $0 } },
            presence: hasPresence
                ? PresenceTracker(
                    of: NodeID(1),
                    instanceID: 1,
                    now: { [unowned self] in clock.withLock { $0 } },
                    others: { [] },
                    send: { _ in }
                ) : nil,
            failed: { [unowned self] _ in failures.add(1, ordering: .relaxed) }
        )
        for partition in map.all + [.keys, .control, .audit] {
            projectors[partition] = Projector(
                space: .first(of: partition),
                store: CountedRows(store, applyReads),
                applied: nil
            )
            applied[partition] = .zero
            feed.publish([], partition: partition, applied: .zero)
        }
    }

    /// Returns a read service and a change feed over the same rows, with empty caches, as after a
    /// restart.
    func restarted() -> (ReadService, ChangeFeed) {
        let feed = ChangeFeed { _ in }
        for (partition, index) in applied { feed.publish([], partition: partition, applied: index) }
        let service = ReadService(
            settings: self.service.settings,
            map: map,
            feed: feed,
            keys: { [unowned self] in key($0) },
            barrier: { $1(nil) },
            makeStoreView: { [unowned self] in makeView() },
            now: { [unowned self] in clock.withLock { $0 } }
        )
        return (service, feed)
    }

    /// The epoch of the room key with which new events are encrypted.
    var keyEpoch: UInt32 = 1

    /// Whether new events get an `Arrival` where they need one, as they do from feature level 2.
    var recordsArrivals = false
    /// The timestamp that a bridge chooses for new events.
    var backdatedTo: WallTime?

    /// The partitions that are out of service.
    var withheld: Set<PartitionID> = []

    /// A hook that runs whenever a store view is created. Changes that the hook makes are not
    /// visible in that view.
    var onMakeView: (() -> Void)?

    func makeView() -> StoreView {
        defer { onMakeView?() }
        let applied = applied
        let rows = CountedRows(ServedRows(store.view(), withholding: withheld), reads)
        return StoreView(
            CorruptionReportingReader(rows),
            spaces: RowSpaces(),
            map: map,
            withheld: withheld
        ) {
            applied[$0] ?? .zero
        }
    }

    /// The up-to-date view from which an endpoint would read.
    var latest: ReadView { get async throws { try await service.latestOfAll() } }

    // MARK: Facts and keys

    /// Applies one log entry and publishes its changes.
    @discardableResult
    func apply(_ facts: [Fact], in partition: PartitionID) -> LogIndex {
        let index = applied[partition]!.next
        let clock = HybridTimestamp(milliseconds: clock.withLock { $0.milliseconds })
        try! projectors[partition]!.apply(facts, at: index, term: Term(1), clock: clock)
        log[partition, default: []].append(Entry(facts: facts, clock: clock))
        let (batch, changes) = projectors[partition]!.takeBatch()
        try! store.write(batch, sync: false)
        projectors[partition]!.written()
        // As in a real node, the applied index may be visible before the feed has published the
        // changes.
        applied[partition] = index
        feed.publish(changes, partition: partition, applied: index)
        return index
    }

    /// Applies the entry with which the recovery of a region restarts a partition.
    func restart(_ partition: PartitionID, recovery: UInt64) {
        let (cut, now) = (applied[partition]!, clock.withLock { $0 })
        let restart = PartitionRestart(number: recovery, cut: cut, index: cut.next, time: now)
        try! projectors[partition]!.recordRestart(restart)
        apply([], in: partition)
    }

    private func newKey() -> UInt64 {
        defer { nextKey += 1 }
        var generator = SeededGenerator(seed: nextKey)
        let bytes = (0..<32).map { _ in UInt8(truncatingIfNeeded: generator.next()) }
        secrets[nextKey] = .found(SecretKey(bytes))
        return nextKey
    }

    /// Returns the ID of the key of a user or a room.
    private func keyID(of name: some MatrixIdentifier) -> UInt64 {
        userKeys[UserID(trusted: name.raw)] ?? rooms[RoomID(trusted: name.raw)]!.keyID
    }

    func destroyKey(of name: some MatrixIdentifier) {
        let id = keyID(of: name)
        secrets[id] = .destroyed
        apply([.keysDestroyed(KeysDestroyed(keyIDs: [id]))], in: .keys)
    }

    /// Simulates that the log entry with the key was lost and that the loss was accepted.
    func loseKey(of name: some MatrixIdentifier) { secrets[keyID(of: name)] = .lost }

    /// Simulates that the key has not yet been replicated to this node. Returns a closure that
    /// restores the key.
    func hideKey(of name: some MatrixIdentifier) -> () -> Void {
        let id = keyID(of: name)
        let before = secrets[id]
        secrets[id] = .absent
        return { [unowned self] in secrets[id] = before }
    }

    func key(_ id: UInt64) -> KeyLookup { secrets[id] ?? .absent }

    private func secret(_ id: UInt64) -> SecretKey {
        guard case .found(let key) = secrets[id] else { fatalError("no key \(id)") }
        return key
    }

    // MARK: Users

    @discardableResult
    func user(_ id: UserID) -> Requester {
        if userKeys[id] == nil {
            userKeys[id] = newKey()
            apply(
                [
                    .accountCreated(
                        AccountCreated(
                            userID: id,
                            keyID: userKeys[id]!,
                            createdAt: 0,
                            isAdministrator: false,
                            encryptedCredentials: []
                        )
                    )
                ],
                in: map.partition(of: id)
            )
        }
        return Requester(userID: id, deviceID: "D\(id.raw.dropFirst().prefix(1))")
    }

    func seal(_ text: String, _ binding: ItemBinding, of user: UserID) -> [UInt8] {
        seal(Array(text.utf8), binding, of: user)
    }

    func seal(_ bytes: [UInt8], _ binding: ItemBinding, of user: UserID) -> [UInt8] {
        let id = userKeys[user]!
        return ItemSealer.seal(
            bytes,
            for: binding,
            with: UserKey(id: KeyID(id), secret: secret(id)),
            salt: [UInt8](repeating: 9, count: 16)
        )
    }

    func setAccountData(_ user: UserID, _ type: ByteString, _ json: String, in room: RoomID? = nil)
    {
        let sealed = seal(json, .accountData(user, room, type), of: user)
        apply(
            [
                .accountDataSet(
                    AccountDataSet(userID: user, roomID: room, type: type, sealed: sealed)
                )
            ],
            in: map.partition(of: user)
        )
    }

    func storeFilter(_ user: UserID, _ id: String, _ json: String) {
        let sealed = seal(json, .filter(user, id), of: user)
        apply(
            [.filterStored(FilterStored(userID: user, filterID: id, sealed: sealed))],
            in: map.partition(of: user)
        )
    }

    // MARK: Rooms

    /// Creates a public room that its creator has joined.
    func room(
        _ id: RoomID,
        by creator: UserID,
        visibility: String = "shared",
        version: String = "11"
    ) {
        user(creator)
        let room = Room(keyID: newKey(), version: version)
        rooms[id] = room
        var facts: [Fact] = [
            .roomCreated(
                RoomCreated(roomID: id, version: version, keyID: room.keyID, creator: creator)
            )
        ]
        facts += [
            draft(id, creator, "m.room.create", #"{"room_version":"11"}"#, key: ""),
            draft(
                id,
                creator,
                "m.room.member",
                #"{"displayname":"\#(creator)","membership":"join"}"#,
                key: ByteString(creator)
            ),
            draft(id, creator, "m.room.power_levels", #"{"users":{"\#(creator)":100}}"#, key: ""),
            draft(id, creator, "m.room.join_rules", #"{"join_rule":"public"}"#, key: ""),
            draft(
                id,
                creator,
                "m.room.history_visibility",
                #"{"history_visibility":"\#(visibility)"}"#,
                key: ""
            ),
        ].map { .eventAppended(EventAppended(roomID: id, event: $0)) }
        let index = apply(facts, in: map.partition(of: id))
        recordMembership(id, creator, "join", at: StreamPosition(index, 1), event: "")
    }

    func draft(
        _ room: RoomID,
        _ sender: UserID,
        _ type: ByteString,
        _ content: String,
        key: ByteString? = nil,
        redacts: EventID? = nil,
        relation: Relation? = nil,
        device: DeviceID? = nil,
        transaction: ByteString? = nil
    ) -> StoredEvent {
        nextEvent += 1
        rooms[room]!.depth += 1
        let id: EventID = "$\(Base64.encode(sha256(Array("\(nextEvent)".utf8)), urlSafe: true))"
        let parts = ContentParts(
            type: type,
            sender: sender,
            stateKey: key,
            content: Array(content.utf8),
            in: .v11
        )
        let roomKey = RoomKey(
            id: KeyID(rooms[room]!.keyID),
            epoch: keyEpoch,
            secret: secret(rooms[room]!.keyID)
        )
        func seal(_ bytes: [UInt8], _ user: UserID, _ schema: UInt16) -> [UInt8] {
            let userKey = UserKey(
                id: KeyID(userKeys[user]!),
                secret: secret(userKeys[user]!)
            )
            return ContentSealer.seal(
                bytes,
                for: ContentBinding(room: room.raw, event: id.raw, type: type.raw, schema: schema),
                with: ContentKey(room: roomKey, user: userKey)
            )
        }
        let salt = [UInt8](repeating: 5, count: 16)
        let now = clock.withLock { $0 }.subtracting(milliseconds: 1_000)
        var event = StoredEvent(
            eventID: id,
            type: type,
            stateKey: key,
            sender: sender,
            originServerTimestamp: backdatedTo ?? now,
            depth: rooms[room]!.depth,
            previousEvents: ["$p"],
            authEvents: ["$a", "$b"],
            contentHash: sha256([1]),
            clear: parts.clear,
            senderSealed: seal(salt + parts.sender, sender, 1),
            senderKeyID: userKeys[sender]!,
            subjectSealed: parts.subject.isEmpty
                ? [] : seal(parts.subject, UserID(trusted: key!.raw), 2),
            subjectKeyID: parts.subject.isEmpty ? 0 : userKeys[UserID(trusted: key!.raw)]!,
            relation: relation,
            redacts: redacts,
            device: device,
            transactionID: transaction,
            contentSize: UInt32(content.utf8.count)
        )
        if recordsArrivals {
            event.arrival = rooms[room]!.clock.arrival(of: event, receivedAt: now)
        }
        rooms[room]!.clock.observe(event)
        return event
    }

    @discardableResult
    func append(_ event: StoredEvent, to room: RoomID) -> StreamPosition {
        let index = apply(
            [.eventAppended(EventAppended(roomID: room, event: event))],
            in: map.partition(of: room)
        )
        return StreamPosition(index, 0)
    }

    @discardableResult
    func send(
        _ room: RoomID,
        _ sender: UserID,
        _ text: String,
        relation: Relation? = nil
    ) -> EventID {
        let content = #"{"body":"\#(text)","msgtype":"m.text"}"#
        let event = draft(room, sender, "m.room.message", content, relation: relation)
        append(event, to: room)
        return event.eventID
    }

    @discardableResult
    func setState(
        _ room: RoomID,
        _ sender: UserID,
        _ type: ByteString,
        _ content: String,
        key: ByteString = ""
    ) -> EventID {
        let event = draft(room, sender, type, content, key: key)
        append(event, to: room)
        return event.eventID
    }

    /// Appends a membership event and, unless `isLate` is set, also records the change in the
    /// account's partition.
    @discardableResult
    func member(
        _ room: RoomID,
        _ target: UserID,
        _ membership: String,
        by sender: UserID? = nil,
        isLate: Bool = false
    ) -> StreamPosition {
        user(target)
        let content = #"{"displayname":"\#(target)","membership":"\#(membership)"}"#
        let event = draft(room, sender ?? target, "m.room.member", content, key: ByteString(target))
        let position = append(event, to: room)
        if !isLate {
            recordMembership(
                room,
                target,
                membership,
                at: position,
                event: event.eventID,
                by: sender
            )
        }
        return position
    }

    /// Records a membership change in the partition of the user's account.
    func recordMembership(
        _ room: RoomID,
        _ user: UserID,
        _ membership: String,
        at position: StreamPosition,
        event: EventID,
        by sender: UserID? = nil
    ) {
        var stripped: [StoredEvent] = []
        if membership == "invite" || membership == "knock" {
            let reader = makeView().home(of: room)
            let row = try! reader.room(room)!
            stripped = ["m.room.create", "m.room.join_rules", "m.room.name"].compactMap {
                try! reader.state($0, in: row)?.event
            }
            stripped.append(try! reader.event(at: position, in: row)!.event)
        }
        apply(
            [
                .membershipChanged(
                    MembershipChanged(
                        userID: user,
                        roomID: room,
                        membership: membership,
                        eventID: event,
                        sender: sender ?? user,
                        roomPartition: map.partition(of: room).raw,
                        position: position.raw,
                        strippedState: stripped,
                        isDirect: false
                    )
                )
            ],
            in: map.partition(of: user)
        )
    }

    func forget(_ room: RoomID, _ user: UserID) {
        apply(
            [.roomForgotten(RoomForgotten(userID: user, roomID: room))],
            in: map.partition(of: user)
        )
    }

    func redact(_ room: RoomID, _ sender: UserID, _ event: EventID) {
        append(
            draft(room, sender, "m.room.redaction", #"{"redacts":"\#(event)"}"#, redacts: event),
            to: room
        )
    }

    func receipt(
        _ room: RoomID,
        _ user: UserID,
        _ event: EventID,
        type: ByteString = "m.read",
        thread: ByteString = ""
    ) {
        let location = try! makeView().home(of: room).location(of: event)!
        let receipt = Receipt(
            userID: user,
            type: type,
            thread: thread,
            eventID: event,
            position: location.position.raw,
            timestamp: clock.withLock { $0 }
        )
        apply(
            [.receiptsSet(ReceiptsSet(roomID: room, receipts: [receipt]))],
            in: map.partition(of: room)
        )
    }

    /// Returns a room ID in the same partition as `room`, or in a different partition if `apart` is
    /// set.
    func neighbour(of room: some MatrixIdentifier, apart: Bool = false) -> RoomID {
        (0...).lazy.map { RoomID(trusted: "!n\($0):t") }.first {
            (self.map.partition(of: $0) == self.map.hashPartition(of: room)) != apart
        }!
    }

    /// Returns the position that the first event of the next entry in the room's partition will
    /// have.
    func nextPosition(of room: RoomID) -> StreamPosition {
        StreamPosition(applied[map.partition(of: room)]!.next, 0)
    }

    func publishRoom(_ room: RoomID) {
        apply(
            [.roomPublished(RoomPublished(roomID: room, isPublic: true))],
            in: map.partition(of: room)
        )
    }
}

/// A thread-safe counter of rows read, used to measure the cost of an operation.
final class RowCount: Sendable {
    private let rows = Atomic<Int>(0)
    fileprivate let scanCount = Atomic<Int>(0)

    func add(_ count: Int) { rows.add(count, ordering: .relaxed) }

    var count: Int { rows.load(ordering: .relaxed) }

    /// Returns the number of rows that `body` reads.
    func during(_ body: () throws -> Void) rethrows -> Int {
        let before = count
        try body()
        return count - before
    }

    /// Returns the number of scans that `body` starts, including those that find no rows.
    func scans(_ body: () throws -> Void) rethrows -> Int {
        let before = scanCount.load(ordering: .relaxed)
        try body()
        return scanCount.load(ordering: .relaxed) - before
    }
}

private struct CountedRows<Base: KeyValueReader>: KeyValueReader {
    private let base: Base
    private let count: RowCount

    init(_ base: Base, _ count: RowCount) {
        self.base = base
        self.count = count
    }

    func get(_ key: [UInt8], in family: ColumnFamily) throws(StoreError) -> [UInt8]? {
        count.add(1)
        return try base.get(key, in: family)
    }

    func multiGet(
        _ keys: [[UInt8]],
        in family: ColumnFamily
    ) throws(StoreError) -> [[UInt8]?] {
        count.add(keys.count)
        return try base.multiGet(keys, in: family)
    }

    func scan(
        from lower: [UInt8],
        to upper: [UInt8],
        in family: ColumnFamily,
        reverse: Bool,
        _ body: (UnsafeRawBufferPointer, UnsafeRawBufferPointer) -> Bool
    ) throws(StoreError) {
        count.scanCount.add(1, ordering: .relaxed)
        try base.scan(from: lower, to: upper, in: family, reverse: reverse) {
            count.add(1)
            return body($0, $1)
        }
    }
}

// MARK: Parsing responses

extension SyncWorld {
    func sync(
        _ user: Requester,
        since: String? = nil,
        filter: String? = nil,
        full: Bool = false,
        state: StateForm = .before
    ) throws -> JSONView {
        let bytes = try service.sync(
            SyncRequest(
                requester: user,
                since: since,
                filter: filter,
                fullState: full,
                stateForm: state
            )
        )
        return try JSONDocument(parsing: bytes).root
    }

    func messages(
        _ user: Requester,
        _ room: RoomID,
        from: String? = nil,
        to: String? = nil,
        dir: String = "b",
        limit: Int = 10,
        filter: String? = nil
    ) async throws -> JSONView {
        let bytes = try await service.view(of: room, from: from).messages(
            MessagesRequest(
                roomID: room,
                from: from,
                to: to,
                dir: dir,
                limit: "\(limit)",
                filter: filter
            ),
            by: user
        )
        return try JSONDocument(parsing: bytes).root
    }
}

extension JSONView {
    /// Follows a path of member names, which are strings or identifiers.
    func at(_ path: any CustomStringConvertible...) -> JSONView? {
        path.reduce(Optional(self)) { view, key in view?[key.description] }
    }

    var nextBatch: String { self["next_batch"]!.string! }

    func joined(_ room: RoomID) -> JSONView? { at("rooms", "join", room) }

    /// The event IDs of an array of events.
    var ids: [EventID] {
        elements.compactMap { $0["event_id"]?.string.map(EventID.init(trusted:)) }
    }
    var types: [String] { elements.compactMap { $0["type"]?.string } }
    var bodies: [String] {
        elements.compactMap { $0["content"]?["body"]?.string }
    }
}

extension JSONView? {
    var ids: [EventID] { self?.ids ?? [] }
    var types: [String] { self?.types ?? [] }
    var bodies: [String] { self?.bodies ?? [] }
}
