package import MatrixModel
import Primitives

package struct PresenceNews: Hashable, Sendable {
    package var people: [PresenceEvent] = []
    /// What the client knows once it was told.
    package var place: PresenceMark?
    /// False for what it may have been told by another node.
    package var isNews = false
    /// There are more, to be told next.
    package var hasMore = false
}

extension PresenceBook {
    /// In one answer.
    static let newsMax = 500
    /// Nodes hear of a change at different times, and have different ones: whoever comes from another node is told
    /// again of what changed so shortly before.
    static let slackMilliseconds: UInt64 = 15_000
    /// A person's syncs are woken once in so many milliseconds.
    private var ringMilliseconds: UInt64 { 2 * intervalMilliseconds }
    /// Of all people, so many at a time.
    static let ringsMax = 200
    private static let ringsLookedAtMax = 10_000

    /// Whose presence changed since somebody was last told, of those who share a room with them.
    ///
    /// - Parameter newRooms: rooms that they came into since. Whoever is there is told in any case.
    /// - Returns: nil where the person's rooms have to be read first.
    mutating func news(
        for userID: UserID,
        since place: PresenceMark?,
        newRooms: [RoomID],
        now: WallTime
    ) -> PresenceNews? {
        guard let viewer = number(of: userID) else { return PresenceNews(place: place) }
        guard reading(of: userID) == nil else { return nil }
        people[viewer].hears = true
        // What others know may be older than what is told by then, and would be passed over.
        guard isSettled else { return PresenceNews(place: place) }
        let isOwn = place?.book == life
        var from = WallTime.zero
        let known = WallTime(milliseconds: place?.stamp ?? 0)
        if place != nil {
            let time = min(known, max(now, lastStamp))
            from = isOwn ? time : time.subtracting(milliseconds: Self.slackMilliseconds)
            if !isOwn, known <= knownSince { strangers.insert(userID) }
        }
        let mine = people[viewer].rooms
        guard
            lastChange > from && mine.contains(where: { rooms[Int($0)].changed > from })
                || !newRooms.isEmpty
        else { return PresenceNews(place: isOwn ? place : self.place(now)) }

        let found = changed(since: from, isFirst: place == nil, viewer, newRooms)
        guard !found.isEmpty else { return PresenceNews(place: isOwn ? place : self.place(now)) }
        var news = PresenceNews(place: self.place(now))
        let told = found.prefix(Self.newsMax)
        if told.count < found.count {
            news.hasMore = true
            news.place = PresenceMark(book: life, stamp: stamps[told.last!].milliseconds)
        }
        news.people = told.map { seen($0, as: people[$0].told ?? .offline, now) }
        news.isNews = !newRooms.isEmpty || told.contains { stamps[$0] > known }
        return news
    }

    /// In the order in which they changed, where they are too many for one answer.
    private mutating func changed(
        since from: WallTime,
        isFirst: Bool,
        _ viewer: Int,
        _ newRooms: [RoomID]
    ) -> [Int] {
        round += 2
        let (known, new) = (round, round + 1)
        for room in people[viewer].rooms { rooms[Int(room)].round = known }
        for room in newRooms.compactMap({ roomNumbers[$0] }) { rooms[Int(room)].round = new }
        var found: [Int] = []
        for number in stamps.indices where number != viewer {
            let isNews = stamps[number] > from
            guard isNews || !newRooms.isEmpty, stamps[number] > .zero else { continue }
            // Who knows nobody takes everybody for offline.
            if isFirst || !isNews, people[number].told ?? .offline == .offline { continue }
            let least = isNews ? known : new
            if people[number].rooms.contains(where: { rooms[Int($0)].round >= least }) {
                found.append(number)
            }
        }
        if found.count > Self.newsMax { found.sort { stamps[$0] < stamps[$1] } }
        return found
    }

    /// What changes from now on has a later stamp.
    private mutating func place(_ now: WallTime) -> PresenceMark {
        lastStamp = max(lastStamp, now)
        return PresenceMark(book: life, stamp: lastStamp.milliseconds)
    }

    func seen(_ userID: UserID, now: WallTime) -> PresenceEvent {
        guard let number = numbers[userID] else {
            return PresenceEvent(userID.raw, .offline, activeAgo: nil, status: "")
        }
        return seen(number, as: people[number].presence(at: now), now)
    }

    private func seen(_ number: Int, as presence: Presence, _ now: WallTime) -> PresenceEvent {
        let person = people[number]
        let active = presence == .offline ? person.shown : person.active
        return PresenceEvent(
            person.userID.raw,
            presence,
            activeAgo: active == .zero ? nil : now.milliseconds(since: active),
            status: person.status.text
        )
    }

    /// Whose syncs are to look again: something changed in their rooms. Each has a turn now and then, so that many
    /// changes cost little more than one, and nobody's clients are woken all at once.
    mutating func rings(now: WallTime) -> [UserID] {
        var rung: [UserID] = []
        for _ in 0..<min(people.count, Self.ringsLookedAtMax) where rung.count < Self.ringsMax {
            ringsAt = (ringsAt + 1) % people.count
            let number = ringsAt
            let checked = people[number].checked
            guard people[number].hears, checked < lastChange,
                people[number].rung.adding(milliseconds: ringMilliseconds) <= now
            else { continue }
            people[number].checked = lastStamp
            guard people[number].rooms.contains(where: { rooms[Int($0)].changed > checked }) else {
                continue
            }
            people[number].hears = false
            people[number].rung = now
            rung.append(people[number].userID)
        }
        return rung
    }

    mutating func takeStrangers(_ count: Int) -> [UserID] {
        guard !strangers.isEmpty else { return [] }
        let taken = Array(strangers.prefix(count))
        strangers.subtract(taken)
        return taken
    }

    /// Whoever was told of these people may have been told that they are there. Unless they come back soon, it is
    /// said that they are not.
    mutating func recall(_ userIDs: some Sequence<UserID>) {
        for userID in userIDs where numbers[userID] == nil {
            guard let number = number(of: userID) else { return }
            people[number].told = nil
        }
    }
}
