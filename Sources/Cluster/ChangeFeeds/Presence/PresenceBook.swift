import MatrixModel
import Primitives

/// Who is there, as far as this node knows: its own clients by what they say, all others by what other nodes do.
/// A value without a clock, in memory only.
///
/// A person has one presence: that of the most active of their devices, wherever those are. Others are told when it
/// changes, but once in `intervalMilliseconds` at most: who flips it all the time is as cheap as who does so now and
/// then.
struct PresenceBook: Sendable {
    /// Beyond it, those who are longest gone are forgotten.
    static let peopleMax = 50_000
    /// A client that does not ask again so soon after its last answer is gone.
    static let graceMilliseconds: UInt64 = 30_000
    /// How long it holds what somebody says without syncing.
    static let wordMilliseconds: UInt64 = 60_000
    /// Who does nothing for so long is away.
    static let idleMilliseconds: UInt64 = 300_000
    /// So often other nodes are told that somebody does something.
    static let activityMilliseconds: UInt64 = 60_000
    /// People need some time to come back after a restart.
    static let returnMilliseconds: UInt64 = 60_000
    /// Nobody waits longer for what other nodes know.
    static let learningMilliseconds: UInt64 = 10_000

    struct Device: Sendable {
        /// Nil for an entry that another node recalled from before this node started.
        let id: DeviceID?
        var presence: Presence
        var until: WallTime
    }

    /// What another node says of a person's devices there.
    struct Report: Sendable {
        let node: NodeID
        var presence: Presence
        /// Set once that node may have forgotten it.
        var until = WallTime.distantFuture
    }

    struct Status: Sendable {
        var text = ""
        /// When they said so; `.zero` for never.
        var time = WallTime.zero
    }

    struct Person: Sendable {
        let userID: UserID
        var devices: [Device] = []
        var reports: [Report] = []
        var status = Status()
        /// When they last did something, at whichever node; `.zero` for never.
        var active = WallTime.zero
        /// The same, as others may know: what somebody does while they are offline is not told.
        var shown = WallTime.zero

        /// By number, as last read.
        var rooms: [Int32] = []
        var hasRooms = false

        /// What those who share a room with them were told; nil where that was before anybody's memory.
        var told: Presence? = .offline
        var toldStatus = WallTime.zero
        /// There are people who were not told yet: they met them since.
        var isNew = false

        /// What the other nodes were told, and when.
        var sent = Presence.offline
        var sentStatus = WallTime.zero
        var sentActive = WallTime.zero
        var sentTime = WallTime.zero

        /// A sync of theirs has looked, and has not been rung since.
        var hears = false
        var rung = WallTime.zero
        /// Up to here their rooms were looked at for a reason to ring.
        var checked = WallTime.zero

        init(_ userID: UserID) { self.userID = userID }

        /// By their devices at this node.
        var own: Presence { devices.map(\.presence).max() ?? .offline }

        func presence(at now: WallTime) -> Presence {
            let best = max(own, reports.map(\.presence).max() ?? .offline)
            return best == .online
                && active.adding(milliseconds: PresenceBook.idleMilliseconds) <= now
                ? .unavailable : best
        }
    }

    struct Room: Sendable {
        let id: RoomID
        var people = 0
        /// Stamp of the last change of somebody's presence there.
        var changed = WallTime.zero
        /// Whose rooms are being looked at: see `news`.
        var round: UInt64 = 0
    }

    let node: NodeID
    /// Drawn at the start. Places in another one's order are worth little here.
    let life: UInt32
    /// The minimum time between two published changes of one user, and the maximum time between two
    /// messages to the other nodes.
    let intervalMilliseconds: UInt64
    let began: WallTime
    /// What changed before that, nobody remembers.
    var knownSince: WallTime
    /// Whether all has been heard that others know.
    var isSettled = false

    var numbers: [UserID: Int] = [:]
    var people: [Person] = []
    /// For each user: the time of the next review, and the time of the last published change
    /// (`.zero` if there was none).
    var due: [WallTime] = []
    var stamps: [WallTime] = []
    /// The current time, or just past the last one that was given out.
    var lastStamp = WallTime.zero
    var lastChange = WallTime.zero

    var rooms: [Room] = []
    var roomNumbers: [RoomID: Int32] = [:]
    var freeRooms: [Int32] = []
    var round: UInt64 = 0
    /// Whose rooms have to be read, and in which order; by how often that was asked for.
    private var unread: [UserID: UInt64] = [:]
    private var unreadOrder: [UserID] = []
    private var readings: UInt64 = 0

    /// Who was told things that nobody remembers.
    var strangers: Set<UserID> = []
    var ringsAt = 0
    var lastForgotten = WallTime.zero

    // Of other nodes: see PresenceBook+Peers.swift.
    var peers: [NodeID: Peer] = [:]
    /// People whom the other nodes are to hear of.
    var outbox: [Int] = []
    /// Nodes that asked for everything.
    var owed: Set<NodeID> = []
    var letterNumber: UInt64 = 0
    var lastLetter = WallTime.zero
    var lastWish = WallTime.zero

    init(of node: NodeID, life: UInt32, intervalMilliseconds: UInt64, now: WallTime) {
        self.node = node
        self.life = life
        self.intervalMilliseconds = intervalMilliseconds
        began = now
        knownSince = now
    }

    /// Nil where there is no place for more people.
    mutating func number(of userID: UserID) -> Int? {
        if let known = numbers[userID] { return known }
        guard people.count < Self.peopleMax else { return nil }
        let number = people.count
        numbers[userID] = number
        people.append(Person(userID))
        due.append(.zero)
        stamps.append(.zero)
        wantRooms(of: userID)
        return number
    }

    // MARK: What people say

    /// A client asks for news, and waits for so long. That says that somebody is there, unless it says otherwise;
    /// `offline` says nothing.
    mutating func sync(
        _ userID: UserID,
        _ deviceID: DeviceID,
        saying word: Presence?,
        waiting milliseconds: UInt64,
        now: WallTime
    ) {
        guard word != .offline, let number = number(of: userID) else { return }
        let until = now.adding(milliseconds: milliseconds + Self.graceMilliseconds)
        hold(word ?? .online, number, deviceID, until: until, now)
        // A client that says so knows. Of others that only ask, nobody knows whether somebody sits there.
        if word == .online { touch(number, now) }
    }

    mutating func set(
        _ presence: Presence,
        status: String,
        of userID: UserID,
        _ deviceID: DeviceID,
        now: WallTime
    ) {
        guard let number = number(of: userID) else { return }
        if people[number].status.text != status {
            people[number].status = Status(text: status, time: now)
        }
        if presence == .offline {
            // What is recalled of the time before a start holds no longer, either.
            people[number].devices.removeAll { $0.id == deviceID || $0.id == nil }
        } else {
            hold(
                presence,
                number,
                deviceID,
                until: now.adding(milliseconds: Self.wordMilliseconds),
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
        if let place = people[number].devices.firstIndex(where: { $0.id == deviceID }),
            people[number].devices[place].until > now
        {
            if people[number].devices[place].presence != presence { due[number] = .zero }
            people[number].devices[place].presence = presence
            people[number].devices[place].until = max(people[number].devices[place].until, until)
            return
        }
        people[number].devices.removeAll { $0.id == deviceID }
        people[number].devices.append(Device(id: deviceID, presence: presence, until: until))
        if presence == .online { touch(number, now) }
        due[number] = .zero
    }

    /// Somebody does something that shows that they are there.
    mutating func act(_ userID: UserID, now: WallTime) {
        if let number = number(of: userID) { touch(number, now) }
    }

    private mutating func touch(_ number: Int, _ now: WallTime) {
        people[number].active = max(people[number].active, now)
        if people[number].told == .unavailable
            || people[number].sentActive.adding(milliseconds: Self.activityMilliseconds) <= now
        {
            due[number] = .zero
        }
    }

    /// These devices are logged out.
    /// - Parameter devices: nil for a person who is gone.
    mutating func end(_ userID: UserID, devices: [DeviceID]?, now: WallTime) {
        guard let number = numbers[userID] else { return }
        if let devices {
            people[number].devices.removeAll { $0.id.map(devices.contains) ?? false }
        } else {
            people[number].devices = []
            people[number].status = Status(text: "", time: now)
        }
        due[number] = .zero
    }

    // MARK: Time

    /// Looks at everybody with whom something may be different by now.
    mutating func review(now: WallTime) {
        for number in due.indices where due[number] <= now { review(number, now) }
    }

    private mutating func review(_ number: Int, _ now: WallTime) {
        people[number].devices.removeAll { $0.until <= now }
        people[number].reports.removeAll { $0.until <= now }
        let presence = people[number].presence(at: now)
        if presence != .offline { people[number].shown = people[number].active }
        let person = people[number]
        var next = min(
            person.devices.map(\.until).min() ?? .distantFuture,
            person.reports.map(\.until).min() ?? .distantFuture
        )
        if presence == .online {
            next = min(next, person.active.adding(milliseconds: Self.idleMilliseconds))
        }

        if person.own != person.sent || person.status.time != person.sentStatus
            || person.active >= person.sentActive.adding(milliseconds: Self.activityMilliseconds)
        {
            if person.sentTime.adding(milliseconds: intervalMilliseconds) <= now {
                send(number, now)
            } else {
                next = min(next, person.sentTime.adding(milliseconds: intervalMilliseconds))
            }
        }
        if person.told != presence || person.status.time != person.toldStatus || person.isNew {
            let mayCome = person.told == nil && presence == .offline
            let due = max(
                stamps[number].adding(milliseconds: intervalMilliseconds),
                mayCome ? began.adding(milliseconds: Self.returnMilliseconds) : .zero
            )
            if due > now {
                next = min(next, due)
            } else if person.hasRooms {
                tell(number, presence, now)
            }
        }
        due[number] = next
    }

    private mutating func send(_ number: Int, _ now: WallTime) {
        people[number].sent = people[number].own
        people[number].sentStatus = people[number].status.time
        people[number].sentActive = people[number].active
        people[number].sentTime = now
        outbox.append(number)
    }

    private mutating func tell(_ number: Int, _ presence: Presence, _ now: WallTime) {
        people[number].told = presence
        people[number].toldStatus = people[number].status.time
        people[number].isNew = false
        lastStamp = max(now, lastStamp.adding(milliseconds: 1))
        lastChange = lastStamp
        stamps[number] = lastStamp
        for room in people[number].rooms { rooms[Int(room)].changed = lastStamp }
    }

    // MARK: Rooms

    /// Their rooms are others than they were.
    mutating func noteRooms(of userID: UserID) {
        if numbers[userID] != nil { wantRooms(of: userID) }
    }

    private mutating func wantRooms(of userID: UserID) {
        readings += 1
        if unread.updateValue(readings, forKey: userID) == nil { unreadOrder.append(userID) }
    }

    var hasAllRooms: Bool { unread.isEmpty }

    /// As of when somebody's rooms are to be read; nil where they are known.
    func reading(of userID: UserID) -> UInt64? { unread.isEmpty ? nil : unread[userID] }

    /// Whose rooms are to be read next. Who is not read now has another turn.
    mutating func takeUnread(_ count: Int) -> [(userID: UserID, reading: UInt64)] {
        let taken = unreadOrder.prefix(count)
        unreadOrder.removeFirst(taken.count)
        let wanted = taken.compactMap { user in unread[user].map { (user, $0) } }
        unreadOrder += wanted.map(\.0)
        return wanted
    }

    /// - Parameter reading: what was said of them before they were read.
    mutating func setRooms(of userID: UserID, _ roomIDs: [RoomID], reading: UInt64) {
        // They changed since, or another reading was faster: that one counts.
        guard unread[userID] == reading else { return }
        unread[userID] = nil
        guard let number = numbers[userID] else { return }
        let before = Set(people[number].rooms)
        let now = roomIDs.map { room($0) }
        people[number].rooms = now
        let entered = now.filter { !before.contains($0) }
        for room in entered {
            rooms[Int(room)].people += 1
            rooms[Int(room)].changed = max(rooms[Int(room)].changed, stamps[number])
        }
        for room in before.subtracting(now) { leave(room) }
        // Who was heard of before their rooms were known may have been passed over.
        let isLate = people[number].hasRooms ? people[number].told != .offline : isSettled
        if !entered.isEmpty, stamps[number] > .zero, isLate { people[number].isNew = true }
        people[number].hasRooms = true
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

    private mutating func leave(_ room: Int32) {
        rooms[Int(room)].people -= 1
        guard rooms[Int(room)].people == 0 else { return }
        roomNumbers[rooms[Int(room)].id] = nil
        freeRooms.append(room)
    }

    // MARK: Forgetting

    /// Makes room for others where there is none: of those who are gone, the half that is so the longest.
    mutating func forget(now: WallTime) {
        guard people.count >= Self.peopleMax, lastForgotten.adding(milliseconds: 60_000) <= now
        else { return }
        lastForgotten = now
        let gone = people.indices.filter {
            people[$0].presence(at: now) == .offline && people[$0].told != nil
        }.sorted { stamps[$0] < stamps[$1] }
        let forgotten = Set(gone.prefix((gone.count + 1) / 2))
        for number in forgotten {
            knownSince = max(knownSince, stamps[number])
            unread[people[number].userID] = nil
            for room in people[number].rooms { leave(room) }
        }
        let kept = people.indices.filter { !forgotten.contains($0) }
        people = kept.map { people[$0] }
        due = kept.map { due[$0] }
        stamps = kept.map { stamps[$0] }
        numbers = [:]
        for (number, person) in people.enumerated() { numbers[person.userID] = number }
        ringsAt = 0
    }
}
