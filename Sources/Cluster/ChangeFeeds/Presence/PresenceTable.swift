import MatrixModel
import Primitives

/// An in-memory table of the presence of all users known to this node, built from the requests of
/// local clients and the reports of other nodes. It is a value type and does not read a clock.
///
/// A user's presence is that of their most active device on any node. Changes are published at most
/// once per `intervalMilliseconds`, which bounds the cost of a user who changes presence
/// constantly.
struct PresenceTable: Sendable {
    /// The maximum number of tracked users. At this limit, the users who have been offline longest
    /// are evicted.
    static let usersMax = 50_000
    /// The time after the end of a sync within which a client must sync again to remain present.
    static let graceMilliseconds: UInt64 = 30_000
    /// The time for which an explicitly set presence lasts without a sync.
    static let explicitPresenceMilliseconds: UInt64 = 60_000
    /// The period of inactivity after which an online user becomes unavailable.
    static let idleMilliseconds: UInt64 = 300_000
    /// The interval at which a user's activity is reported to other nodes.
    static let activityMilliseconds: UInt64 = 60_000
    /// The time that clients are given to reconnect after a node restarts.
    static let reconnectMilliseconds: UInt64 = 60_000
    /// The maximum time to wait for the state of other nodes after startup.
    static let initialSyncMilliseconds: UInt64 = 10_000

    struct Device: Sendable {
        /// Nil for an entry that another node recalled from before this node started.
        let id: DeviceID?
        var presence: Presence
        var until: WallTime
    }

    /// Another node's report of the presence of a user's devices on that node.
    struct Report: Sendable {
        let node: NodeID
        var presence: Presence
        /// The expiry time, which is set once the reporting node may have lost this state.
        var until = WallTime.distantFuture
    }

    struct Status: Sendable {
        var text = ""
        /// The time at which the user set the status, or `.zero` if never.
        var time = WallTime.zero
    }

    struct UserState: Sendable {
        let userID: UserID
        var devices: [Device] = []
        var reports: [Report] = []
        var status = Status() { didSet { serialized = nil } }
        /// The time of the user's last activity on any node, or `.zero` if there was none.
        var active = WallTime.zero
        /// The last activity that other users may see. Activity while the user is offline is not
        /// disclosed.
        var publishedActive = WallTime.zero

        /// The numbers of the user's rooms, as last read.
        var rooms: [Int32] = []
        var hasRooms = false

        /// The presence last published to users who share a room, or nil if no node remembers it.
        var published: Presence? = .offline { didSet { serialized = nil } }
        /// The event for `published` and `status`, once a sync has needed it.
        private var serialized: PublishedPresence?
        var publishedStatus = WallTime.zero
        /// Whether the presence must be published again because the user has joined rooms whose
        /// members have not received it.
        var needsRepublish = false
        /// The stamp of the last change that wakes the user's own syncs. Merely coming online does
        /// not, because each first sync would then end the next one.
        var ownChange = WallTime.zero

        /// The values last sent to the other nodes, and the time at which they were sent.
        var sent = Presence.offline
        var sentStatus = WallTime.zero
        var sentActive = WallTime.zero
        var sentTime = WallTime.zero
        /// The device that has set its presence explicitly since then.
        var setBy: DeviceID?

        /// Whether one of the user's syncs has read presence and has not been woken since.
        var isListening = false
        var lastWoken = WallTime.zero
        /// The time until which the user's long polls receive full pages after a wake-up.
        var turnEnd = WallTime.zero
        /// The stamp before which a cursor of this user is known to have a large backlog.
        var backlogStamp = WallTime.zero
        /// The stamp up to which the user's rooms have been checked for a reason to wake the user.
        var checked = WallTime.zero

        init(_ userID: UserID) { self.userID = userID }

        /// The presence according to the user's devices on this node.
        var own: Presence { devices.reduce(.offline) { max($0, $1.presence) } }

        func presence(at now: WallTime) -> Presence {
            let best = reports.reduce(own) { max($0, $1.presence) }
            return best == .online
                && active.adding(milliseconds: PresenceTable.idleMilliseconds) <= now
                ? .unavailable : best
        }

        /// Returns the milliseconds since the last activity that other users may see.
        func activeAgo(as presence: Presence, at now: WallTime) -> UInt64? {
            let time = presence == .offline ? publishedActive : active
            return time == .zero ? nil : now.milliseconds(since: time)
        }

        mutating func publishedEvent(at now: WallTime) -> (PublishedPresence, UInt64?) {
            let presence = published ?? .offline
            if serialized == nil {
                serialized = PublishedPresence(userID, presence, status: status.text)
            }
            return (serialized!, activeAgo(as: presence, at: now))
        }
    }

    struct Room: Sendable {
        let id: RoomID
        /// The numbers of the members, sorted by stamp and then by number. A sync therefore
        /// examines only the members who have changed.
        var members: [Int] = []
        /// The stamp of the last presence change of any user in the room.
        var changed = WallTime.zero
    }

    let node: NodeID
    /// A random number that is chosen at startup. Cursors from another instance are only
    /// approximate here.
    let instanceID: UInt32
    /// The minimum time between two published changes of one user, and the maximum time between two
    /// messages to the other nodes.
    let intervalMilliseconds: UInt64
    let began: WallTime
    /// The time before which no node remembers presence changes.
    var knownSince: WallTime
    /// Whether the initial synchronisation with the other nodes has completed or timed out.
    var isSynchronised = false

    var numbers: [UserID: Int] = [:]
    var users: [UserState] = []
    /// For each user: the time of the next review, and the time of the last published change
    /// (`.zero` if there was none).
    var due: [WallTime] = []
    private(set) var stamps: [WallTime] = []
    /// The latest stamp issued: the current time, or just after the previous stamp.
    var lastStamp = WallTime.zero
    var lastChange = WallTime.zero

    var rooms: [Room] = []
    var roomNumbers: [RoomID: Int32] = [:]
    var freeRooms: [Int32] = []
    /// The number of the latest search for changes, and for each user the last search that found
    /// the user. A user can be in several of the searched rooms.
    var round: UInt64 = 0
    var rounds: [UInt64] = []
    /// The users whose rooms must be read, each with the version of the latest request, and the
    /// order in which to read them.
    private var unread: [UserID: UInt64] = [:]
    private var unreadOrder: [UserID] = []
    private var roomsVersion: UInt64 = 0

    /// The users whose clients may hold presence that no node remembers.
    var staleViewers: Set<UserID> = []
    var wakeCursor = 0
    var lastEviction = WallTime.zero

    // The state of replication; see PresenceTable+Peers.swift.
    var peers: [NodeID: Peer] = [:]
    /// The users whose changes must be sent to the other nodes.
    var outbox: [Int] = []
    /// The nodes that have requested the full state.
    var fullStateRequesters: Set<NodeID> = []
    var messageNumber: UInt64 = 0
    var lastBroadcast = WallTime.zero
    var lastFullStateRequest = WallTime.zero

    init(of node: NodeID, instanceID: UInt32, intervalMilliseconds: UInt64, now: WallTime) {
        self.node = node
        self.instanceID = instanceID
        self.intervalMilliseconds = intervalMilliseconds
        began = now
        knownSince = now
    }

    /// Returns the user's index in the table, adding the user if necessary. Returns nil if the
    /// table is full.
    mutating func number(of userID: UserID) -> Int? {
        if let known = numbers[userID] { return known }
        guard users.count < Self.usersMax else { return nil }
        let number = users.count
        numbers[userID] = number
        users.append(UserState(userID))
        due.append(.zero)
        stamps.append(.zero)
        rounds.append(0)
        requestRooms(of: userID)
        return number
    }

    // MARK: Client input

    /// Records a sync request that may wait for up to `milliseconds`. The device counts as online
    /// unless the request specifies another presence. A request with `offline` has no effect.
    mutating func sync(
        _ userID: UserID,
        _ deviceID: DeviceID,
        presence requested: Presence?,
        waiting milliseconds: UInt64,
        now: WallTime
    ) {
        guard requested != .offline, let number = number(of: userID) else { return }
        let until = now.adding(milliseconds: milliseconds + Self.graceMilliseconds)
        hold(requested ?? .online, number, deviceID, until: until, now)
        // Only an explicit `online` counts as activity, because a client that merely polls may be
        // unattended.
        if requested == .online { touch(number, now) }
    }

    mutating func set(
        _ presence: Presence,
        status: String,
        of userID: UserID,
        _ deviceID: DeviceID,
        now: WallTime
    ) {
        guard let number = number(of: userID) else { return }
        users[number].setBy = deviceID
        if users[number].status.text != status {
            users[number].status = Status(text: status, time: now)
        }
        if presence == .offline {
            // The presence recalled from before a restart no longer applies either.
            users[number].devices.removeAll { $0.id == deviceID || $0.id == nil }
        } else {
            hold(
                presence,
                number,
                deviceID,
                until: now.adding(milliseconds: Self.explicitPresenceMilliseconds),
                now
            )
        }
        if presence == .online { touch(number, now) }
        due[number] = .zero
    }

    private mutating func hold(
        _ presence: Presence,
        _ number: Int,
        _ deviceID: DeviceID,
        until: WallTime,
        _ now: WallTime
    ) {
        if let offset = users[number].devices.firstIndex(where: { $0.id == deviceID }),
            users[number].devices[offset].until > now
        {
            if users[number].devices[offset].presence != presence { due[number] = .zero }
            users[number].devices[offset].presence = presence
            users[number].devices[offset].until = max(users[number].devices[offset].until, until)
            return
        }
        users[number].devices.removeAll { $0.id == deviceID }
        users[number].devices.append(Device(id: deviceID, presence: presence, until: until))
        if presence == .online { touch(number, now) }
        due[number] = .zero
    }

    /// Records an action which shows that the user is active.
    mutating func recordActivity(_ userID: UserID, now: WallTime) {
        if let number = number(of: userID) { touch(number, now) }
    }

    private mutating func touch(_ number: Int, _ now: WallTime) {
        users[number].active = max(users[number].active, now)
        if users[number].published == .unavailable
            || users[number].sentActive.adding(milliseconds: Self.activityMilliseconds) <= now
        {
            due[number] = .zero
        }
    }

    /// Removes the presence of devices that have logged out.
    ///
    /// - Parameter devices: The devices, or nil if the whole account has been closed.
    mutating func end(_ userID: UserID, devices: [DeviceID]?, now: WallTime) {
        guard let number = numbers[userID] else { return }
        if let devices {
            users[number].devices.removeAll { $0.id.map(devices.contains) ?? false }
        } else {
            users[number].devices = []
            users[number].status = Status(text: "", time: now)
        }
        due[number] = .zero
    }

    // MARK: Publishing

    /// Re-evaluates the users in one batch whose presence may have changed by `now`.
    ///
    /// - Returns: The number of the first user of the next batch, or nil after the last batch.
    mutating func reviewBatch(from first: Int, now: WallTime) -> Int? {
        let batch = due.indices.dropFirst(first).prefix(256)
        for number in batch where due[number] <= now { review(number, now) }
        return batch.upperBound < due.count ? batch.upperBound : nil
    }

    private mutating func review(_ number: Int, _ now: WallTime) {
        users[number].devices.removeAll { $0.until <= now }
        users[number].reports.removeAll { $0.until <= now }
        let presence = users[number].presence(at: now)
        if presence != .offline { users[number].publishedActive = users[number].active }
        let user = users[number]
        var next = min(
            user.devices.reduce(WallTime.distantFuture) { min($0, $1.until) },
            user.reports.reduce(WallTime.distantFuture) { min($0, $1.until) }
        )
        if presence == .online {
            next = min(next, user.active.adding(milliseconds: Self.idleMilliseconds))
        }

        if user.own != user.sent || user.status.time != user.sentStatus || user.setBy != nil
            || user.active >= user.sentActive.adding(milliseconds: Self.activityMilliseconds)
        {
            if user.sentTime.adding(milliseconds: intervalMilliseconds) <= now {
                send(number, now)
            } else {
                next = min(next, user.sentTime.adding(milliseconds: intervalMilliseconds))
            }
        }
        if user.published != presence || user.status.time != user.publishedStatus
            || user.needsRepublish
        {
            let mayReconnect = user.published == nil && presence == .offline
            let due = max(
                stamps[number].adding(milliseconds: intervalMilliseconds),
                mayReconnect ? began.adding(milliseconds: Self.reconnectMilliseconds) : .zero
            )
            if due > now {
                next = min(next, due)
            } else if user.hasRooms {
                publish(number, presence, now)
            }
        }
        due[number] = next
    }

    /// Queues a user's state for the next message to the other nodes.
    mutating func send(_ number: Int, _ now: WallTime) {
        users[number].sent = users[number].own
        users[number].sentStatus = users[number].status.time
        users[number].sentActive = users[number].active
        users[number].sentTime = now
        if outbox.last != number { outbox.append(number) }
    }

    private mutating func publish(_ number: Int, _ presence: Presence, _ now: WallTime) {
        let before = users[number].published ?? .offline
        let wakesOwner =
            users[number].publishedStatus != users[number].status.time
            || (presence != before && (before != .offline || presence != .online))
        users[number].published = presence
        users[number].publishedStatus = users[number].status.time
        users[number].needsRepublish = false
        lastStamp = max(now, lastStamp.adding(milliseconds: 1))
        setStamp(lastStamp, of: number)
        if wakesOwner { users[number].ownChange = lastStamp }
    }

    /// Records the time of a user's published change.
    mutating func setStamp(_ stamp: WallTime, of number: Int) {
        for room in users[number].rooms { remove(number, from: room) }
        stamps[number] = stamp
        lastChange = max(lastChange, stamp)
        for room in users[number].rooms { insert(number, into: room) }
    }

    // MARK: Rooms

    /// Returns the members whose last published change is later than `stamp`, oldest first.
    func members(of room: Int32, changedAfter stamp: WallTime) -> ArraySlice<Int> {
        rooms[Int(room)].members[offset(of: (stamp, .max), in: room)...]
    }

    /// Returns the offset of the first member that does not precede a stamp and user number.
    private func offset(of key: (WallTime, Int), in room: Int32) -> Int {
        let members = rooms[Int(room)].members
        var (lower, upper) = (0, members.count)
        while lower < upper {
            let middle = (lower + upper) / 2
            if (stamps[members[middle]], members[middle]) < key {
                lower = middle + 1
            } else {
                upper = middle
            }
        }
        return lower
    }

    private mutating func insert(_ number: Int, into room: Int32) {
        rooms[Int(room)].members.insert(number, at: offset(of: (stamps[number], number), in: room))
        rooms[Int(room)].changed = max(rooms[Int(room)].changed, stamps[number])
    }

    private mutating func remove(_ number: Int, from room: Int32) {
        let offset = offset(of: (stamps[number], number), in: room)
        let removed = rooms[Int(room)].members.remove(at: offset)
        assert(removed == number, "the members of a room are not sorted by stamp")
    }

    /// Reports that a user's room memberships have changed.
    mutating func invalidateRooms(of userID: UserID) {
        if numbers[userID] != nil { requestRooms(of: userID) }
    }

    mutating func invalidateAllRooms() {
        for userID in numbers.keys.sorted() { requestRooms(of: userID) }
    }

    private mutating func requestRooms(of userID: UserID) {
        roomsVersion += 1
        if unread.updateValue(roomsVersion, forKey: userID) == nil { unreadOrder.append(userID) }
    }

    var hasAllRooms: Bool { unread.isEmpty }

    /// Returns the version of the pending request to read a user's rooms, or nil if the rooms are
    /// up to date.
    func readVersion(of userID: UserID) -> UInt64? { unread.isEmpty ? nil : unread[userID] }

    /// Returns the next users whose rooms must be read. They remain queued, so a read that does not
    /// happen is retried.
    mutating func takeUnread(_ count: Int) -> [(userID: UserID, reading: UInt64)] {
        let taken = unreadOrder.prefix(count)
        unreadOrder.removeFirst(taken.count)
        let wanted = taken.compactMap { user in unread[user].map { (user, $0) } }
        unreadOrder += wanted.map(\.0)
        return wanted
    }

    /// Stores the rooms that were read for a user.
    ///
    /// - Parameter readVersion: The version of the request, obtained before the read.
    mutating func setRooms(of userID: UserID, _ roomIDs: [RoomID], readVersion: UInt64) {
        // Discard the result if the rooms have changed since, or if another read finished first.
        guard unread[userID] == readVersion else { return }
        unread[userID] = nil
        guard let number = numbers[userID] else { return }
        let before = Set(users[number].rooms)
        let now = roomIDs.map { room($0) }
        users[number].rooms = now
        let entered = now.filter { !before.contains($0) }
        for room in entered { insert(number, into: room) }
        for room in before.subtracting(now) {
            remove(number, from: room)
            freeIfEmpty(room)
        }
        // Clients may have skipped a user whose presence was published before these rooms were
        // known.
        let isLate = users[number].hasRooms ? users[number].published != .offline : isSynchronised
        if !entered.isEmpty, stamps[number] > .zero, isLate { users[number].needsRepublish = true }
        users[number].hasRooms = true
        due[number] = .zero
    }

    private mutating func room(_ roomID: RoomID) -> Int32 {
        if let known = roomNumbers[roomID] { return known }
        let number = freeRooms.popLast() ?? Int32(rooms.count)
        if Int(number) == rooms.count {
            rooms.append(Room(id: roomID))
        } else {
            rooms[Int(number)] = Room(id: roomID)
        }
        roomNumbers[roomID] = number
        return number
    }

    private mutating func freeIfEmpty(_ room: Int32) {
        guard rooms[Int(room)].members.isEmpty else { return }
        roomNumbers[rooms[Int(room)].id] = nil
        freeRooms.append(room)
    }

    // MARK: Eviction

    /// If the table is full, evicts the half of the offline users who have been offline longest. It
    /// runs at most once per minute.
    mutating func evict(now: WallTime) {
        guard users.count >= Self.usersMax, lastEviction.adding(milliseconds: 60_000) <= now
        else { return }
        lastEviction = now
        let offlineUsers = users.indices.filter {
            users[$0].presence(at: now) == .offline && users[$0].published != nil
        }.sorted { stamps[$0] < stamps[$1] }
        let evicted = Set(offlineUsers.prefix((offlineUsers.count + 1) / 2))
        for number in evicted {
            knownSince = max(knownSince, stamps[number])
            unread[users[number].userID] = nil
        }
        let kept = users.indices.filter { !evicted.contains($0) }
        users = kept.map { users[$0] }
        due = kept.map { due[$0] }
        stamps = kept.map { stamps[$0] }
        rounds = kept.map { rounds[$0] }
        numbers = [:]
        let usedRooms = roomNumbers.values.sorted()
        for room in usedRooms { rooms[Int(room)].members = [] }
        for number in users.indices.sorted(by: { (stamps[$0], $0) < (stamps[$1], $1) }) {
            numbers[users[number].userID] = number
            for room in users[number].rooms { rooms[Int(room)].members.append(number) }
        }
        for room in usedRooms { freeIfEmpty(room) }
        wakeCursor = 0
    }
}
