import ChangeFeeds
import Encryption
import Homeserver
import KeyValue
import Keyspace
import MatrixModel
import MultiRaft
import Primitives
import Projections
import Reading
import Sync
import Synchronization
import TestLiterals

/// A node's rows without the node: facts folded into a memory store, sealed as the leader seals
/// them, published to the feed. Time stands still unless told otherwise.
final class SyncWorld: @unchecked Sendable {
    let map = PartitionMap(count: 4)
    let store = MemoryKeyValueStore(families: [.state])
    let feed: ChangeFeed
    let clock = Mutex<WallTime>(1_700_000_000_000)
    private(set) var service: ReadService!
    /// Rows that were got or scanned.
    let reads = RowCount()
    /// The same of folds.
    let folds = RowCount()
    /// What could not be read, and was said to be so.
    let failures = Atomic<Int>(0)
    /// Partitions that reads waited for, in order.
    private(set) var awaited: [PartitionID] = []
    /// Every entry of each partition: other nodes fold the same.
    private(set) var log: [PartitionID: [Entry]] = [:]
    private var folders: [PartitionID: RowFolder] = [:]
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
    }

    init(settings: ReadSettings? = nil, hasPresence: Bool = false) {
        feed = ChangeFeed { _ in }
        service = ReadService(
            settings: settings ?? ReadSettings(serverName: "t", incarnation: 1),
            map: map,
            feed: feed,
            keys: { [unowned self] in key($0) },
            barrier: { [unowned self] partitions, done in
                awaited += partitions
                done(nil)
            },
            look: { [unowned self] in look() },
            now: { [unowned self] in clock.withLock { $0 } },
            presence: hasPresence
                ? PresenceBoard(
                    of: NodeID(1),
                    life: 1,
                    now: { [unowned self] in clock.withLock { $0 } },
                    others: { [] },
                    send: { _ in }
                ) : nil,
            failed: { [unowned self] _ in failures.add(1, ordering: .relaxed) }
        )
        for partition in map.all + [.keys] {
            folders[partition] = RowFolder(
                space: .first(of: partition),
                store: CountedRows(store, folds),
                applied: nil
            )
            applied[partition] = .zero
            feed.publish([], partition: partition, applied: .zero)
        }
    }

    /// The same rows with a node that just started: nothing cached, nothing known.
    func restarted() -> (ReadService, ChangeFeed) {
        let feed = ChangeFeed { _ in }
        for (partition, index) in applied { feed.publish([], partition: partition, applied: index) }
        let service = ReadService(
            settings: self.service.settings,
            map: map,
            feed: feed,
            keys: { [unowned self] in key($0) },
            barrier: { $1(nil) },
            look: { [unowned self] in look() },
            now: { [unowned self] in clock.withLock { $0 } }
        )
        return (service, feed)
    }

    /// Partitions that are out of service.
    var withheld: Set<PartitionID> = []

    /// Called as somebody begins to look: what it does is not in that look.
    var lookBegins: (() -> Void)?

    func look() -> StoreView {
        defer { lookBegins?() }
        let applied = applied
        let rows = CountedRows(ServedRows(store.view(), withholding: withheld), reads)
        return StoreView(WatchedReader(rows), spaces: RowSpaces(), map: map, withheld: withheld) {
            applied[$0] ?? .zero
        }
    }

    /// What an endpoint reads from.
    var latest: ReadView { get async throws { try await service.latestOfAll() } }

    // MARK: Facts

    /// One entry, applied and published.
    @discardableResult
    func apply(_ facts: [Fact], in partition: PartitionID) -> LogIndex {
        let index = applied[partition]!.next
        let clock = HybridTimestamp(milliseconds: clock.withLock { $0.milliseconds })
        try! folders[partition]!.fold(facts, at: index, term: Term(1), clock: clock)
        log[partition, default: []].append(Entry(facts: facts, clock: clock))
        let (batch, changes) = folders[partition]!.takeBatch()
        try! store.write(batch, sync: false)
        folders[partition]!.written()
        // As the node does: positions may show before the feed has told.
        applied[partition] = index
        feed.publish(changes, partition: partition, applied: index)
        return index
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

    /// The record with the key was lost, and the loss accepted.
    func loseKey(of name: some MatrixIdentifier) { secrets[keyID(of: name)] = .lost }

    /// The key is on another node still.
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

    // MARK: Accounts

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
                            sealedCredentials: []
                        )
                    )
                ],
                in: map.partition(of: id)
            )
        }
        return Requester(userID: id, deviceID: "D\(id.raw.dropFirst().prefix(1))")
    }

    private func seal(_ text: String, _ binding: ItemBinding, of user: UserID) -> [UInt8] {
        let id = userKeys[user]!
        return ItemSealer.seal(
            Array(text.utf8),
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

    /// A room with its creator in it.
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
        note(id, creator, "join", at: StreamPosition(index, 1), event: "")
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
            epoch: 1,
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
        return StoredEvent(
            eventID: id,
            type: type,
            stateKey: key,
            sender: sender,
            originServerTimestamp: clock.withLock { $0 }.subtracting(milliseconds: 1_000),
            depth: rooms[room]!.depth,
            previousEvents: ["$p"],
            authEvents: ["$a", "$b"],
            contentHash: sha256([1]),
            signature: [UInt8](repeating: 3, count: 64),
            signingKeyID: "ed25519:1",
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

    /// A change of membership, told to the account's partition too unless it is `late`.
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
            note(room, target, membership, at: position, event: event.eventID, by: sender)
        }
        return position
    }

    func note(
        _ room: RoomID,
        _ user: UserID,
        _ membership: String,
        at position: StreamPosition,
        event: EventID,
        by sender: UserID? = nil
    ) {
        var stripped: [StoredEvent] = []
        if membership == "invite" || membership == "knock" {
            let reader = look().home(of: room)
            let row = try! reader.room(room)!
            stripped = ["m.room.create", "m.room.join_rules", "m.room.name"].compactMap {
                try! reader.state($0, in: row)?.event
            }
            stripped.append(try! reader.event(at: position, in: row)!.event)
        }
        apply(
            [
                .membershipNoted(
                    MembershipNoted(
                        userID: user,
                        roomID: room,
                        membership: membership,
                        eventID: event,
                        sender: sender ?? user,
                        roomPartition: map.partition(of: room).raw,
                        position: position.raw,
                        strippedState: stripped,
                        directTo: false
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
        let place = try! look().home(of: room).location(of: event)!
        let receipt = Receipt(
            userID: user,
            type: type,
            thread: thread,
            eventID: event,
            position: place.position.raw,
            timestamp: clock.withLock { $0 }
        )
        apply(
            [.receiptsSet(ReceiptsSet(roomID: room, receipts: [receipt]))],
            in: map.partition(of: room)
        )
    }

    /// A room ID that lives in the same partition as another, or (`apart`) in a different one.
    func neighbour(of room: some MatrixIdentifier, apart: Bool = false) -> RoomID {
        (0...).lazy.map { RoomID(trusted: "!n\($0):t") }.first {
            (self.map.partition(of: $0) == self.map.partition(of: room)) != apart
        }!
    }

    /// Where the next entry of a room's partition will put its first event.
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

/// What reading costs, in rows.
final class RowCount: Sendable {
    private let rows = Atomic<Int>(0)

    func add(_ count: Int) { rows.add(count, ordering: .relaxed) }

    var count: Int { rows.load(ordering: .relaxed) }

    /// How many it takes to do something.
    func during(_ body: () throws -> Void) rethrows -> Int {
        let before = count
        try body()
        return count - before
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
        try base.scan(from: lower, to: upper, in: family, reverse: reverse) {
            count.add(1)
            return body($0, $1)
        }
    }
}

// MARK: Reading answers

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

    /// Event IDs of an array.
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
