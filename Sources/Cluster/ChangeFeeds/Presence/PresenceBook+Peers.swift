import MatrixModel
import Partitions
import Primitives

/// What nodes tell each other of who is there. Each says what changed, in numbered letters; who missed one, or has just
/// started, asks for everything.
extension PresenceBook {
    /// A node that was silent for so long has nobody any more.
    private var silenceMilliseconds: UInt64 { 6 * intervalMilliseconds }

    struct Peer: Sendable {
        let life: UInt32
        /// Of its last news; nil before the first.
        var number: UInt64?
        /// When it was last heard.
        var heard = WallTime.zero
        /// Not all it knows is known here.
        var isBehind = true
        /// How much of an answer came.
        var parts: UInt64 = 0

        init(_ life: UInt32) { self.life = life }
    }

    mutating func hear(_ letter: PeerPresence, now: WallTime) {
        let from = letter.from
        guard from != node else { return }
        if peers[from]?.life != letter.life {
            doubt(from, until: now.adding(milliseconds: Self.returnMilliseconds))
            peers[from] = Peer(letter.life)
        }
        peers[from]!.heard = now
        if letter.wants.contains(node) { owed.insert(from) }
        switch letter.part {
        case .news:
            if let last = peers[from]!.number {
                // Later ones may say otherwise.
                guard letter.number > last else { return }
                if letter.number > last + 1 {
                    peers[from]!.isBehind = true
                    doubt(from, until: now.adding(milliseconds: Self.returnMilliseconds))
                }
            }
            peers[from]!.number = letter.number
        case .some, .last:
            peers[from]!.parts += 1
            guard letter.part == .last else { break }
            if peers[from]!.parts == letter.number {
                peers[from]!.isBehind = false
                knownSince = min(knownSince, now.subtracting(milliseconds: letter.knownFor))
            }
            peers[from]!.parts = 0
        }
        for person in letter.people { note(person, from, now) }
    }

    private mutating func note(_ word: PeerPresence.Person, _ from: NodeID, _ now: WallTime) {
        guard let number = number(of: word.userID) else { return }
        func time(_ ago: UInt64) -> WallTime { now.subtracting(milliseconds: ago) }
        people[number].reports.removeAll { $0.node == from }
        if word.presence != .offline {
            people[number].reports.append(Report(node: from, presence: word.presence))
        }
        if word.recalled != .offline, people[number].devices.isEmpty,
            now < began.adding(milliseconds: Self.returnMilliseconds)
        {
            // Of the time before this start. Their clients come back, or do not.
            people[number].devices.append(
                Device(
                    id: nil,
                    presence: word.recalled,
                    until: began.adding(milliseconds: Self.returnMilliseconds)
                )
            )
        }
        if let ago = word.activeAgo {
            people[number].active = max(people[number].active, time(ago))
            people[number].sentActive = max(people[number].sentActive, time(ago))
        }
        if let status = word.status, time(status.ago) > people[number].status.time,
            status.text != people[number].status.text
        {
            people[number].status = Status(text: status.text, time: time(status.ago))
            people[number].sentStatus = time(status.ago)
        }
        if let told = word.told, stamps[number] == .zero {
            people[number].told = told.presence
            people[number].toldStatus = people[number].status.time
            people[number].shown = people[number].active
            stamps[number] = max(WallTime(milliseconds: 1), time(told.ago))
            lastChange = max(lastChange, stamps[number])
            for room in people[number].rooms {
                rooms[Int(room)].changed = max(rooms[Int(room)].changed, stamps[number])
            }
        }
        due[number] = .zero
    }

    /// What a node said holds until then, unless it says so again.
    private mutating func doubt(_ node: NodeID, until: WallTime) {
        for number in people.indices {
            for place in people[number].reports.indices
            where people[number].reports[place].node == node {
                people[number].reports[place].until = min(
                    people[number].reports[place].until,
                    until
                )
                due[number] = .zero
            }
        }
    }

    /// Gives up who has fallen silent, and says whether all is known that others know.
    mutating func watch(_ others: [NodeID], now: WallTime) {
        for (node, peer) in peers where peer.heard.adding(milliseconds: silenceMilliseconds) <= now
        {
            peers[node] = nil
            doubt(node, until: now)
        }
        guard !isSettled else { return }
        let isComplete = hasAllRooms && others.allSatisfy { peers[$0]?.isBehind == false }
        isSettled = isComplete || began.adding(milliseconds: Self.learningMilliseconds) <= now
    }

    /// What other nodes are to hear now.
    mutating func letters(
        to others: [NodeID],
        now: WallTime
    ) -> [(to: NodeID, letter: PeerPresence)] {
        defer {
            outbox = []
            owed = []
        }
        guard !others.isEmpty else { return [] }
        var letters: [(to: NodeID, letter: PeerPresence)] = []
        var wants: [NodeID] = []
        if lastWish.adding(milliseconds: intervalMilliseconds) <= now {
            wants = others.filter { peers[$0]?.isBehind ?? true }
            if !wants.isEmpty { lastWish = now }
        }
        if !outbox.isEmpty || !wants.isEmpty
            || lastLetter.adding(milliseconds: intervalMilliseconds) <= now
        {
            lastLetter = now
            for people in parts(of: outbox) {
                letterNumber += 1
                var letter = letter(.news, letterNumber, now)
                letter.wants = Array(wants.prefix(PeerPresence.nodesMax))
                letter.people = people.map { person($0, now) }
                letters += others.map { ($0, letter) }
            }
        }
        for node in owed.sorted() where others.contains(node) {
            let parts = parts(of: Array(people.indices))
            for (count, people) in parts.enumerated() {
                let isLast = count == parts.count - 1
                var letter = letter(isLast ? .last : .some, UInt64(count + 1), now)
                letter.people = people.map { person($0, for: node, now) }
                letters.append((node, letter))
            }
        }
        return letters
    }

    /// One at least, if only to say that there is nobody.
    private func parts(of people: [Int]) -> [ArraySlice<Int>] {
        guard !people.isEmpty else { return [[]] }
        return stride(from: 0, to: people.count, by: PeerPresence.peopleMax).map {
            people[$0..<min($0 + PeerPresence.peopleMax, people.count)]
        }
    }

    private func letter(
        _ part: PeerPresence.Part,
        _ number: UInt64,
        _ now: WallTime
    ) -> PeerPresence {
        PeerPresence(
            from: node,
            life: life,
            part,
            number: number,
            knownFor: now.milliseconds(since: knownSince)
        )
    }

    /// - Parameter node: who asked for everything; nil for all, who know the rest.
    private func person(
        _ number: Int,
        for node: NodeID? = nil,
        _ now: WallTime
    ) -> PeerPresence.Person {
        func ago(_ time: WallTime) -> UInt64 { now.milliseconds(since: time) }
        let person = people[number]
        var word = PeerPresence.Person(person.userID, person.own)
        word.activeAgo = person.active == .zero ? nil : ago(person.active)
        if person.status.time > .zero {
            word.status = PeerPresence.Status(person.status.text, ago: ago(person.status.time))
        }
        guard let node else { return word }
        word.recalled = person.reports.first { $0.node == node }?.presence ?? .offline
        if stamps[number] > .zero, let told = person.told {
            word.told = PeerPresence.Told(told, ago: ago(stamps[number]))
        }
        return word
    }
}
