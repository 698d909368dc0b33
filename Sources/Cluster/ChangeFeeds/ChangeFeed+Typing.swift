package import MatrixModel
package import Partitions
package import Primitives
import Synchronization

/// Who is typing: the nodes' memory only, never logged.
///
/// A token has no place for typing in the log's sense. It names what its device was last told: who types in
/// which of the user's rooms, as digests. A sync tells what is different now, on whichever node, also where
/// that node never heard of it. So a client that goes to and fro between nodes waits in peace, and sees nobody
/// type for ever.
package struct TypingNews: Sendable, Equatable {
    package struct Room: Sendable, Equatable {
        package let roomID: RoomID
        /// Sorted; empty when the last one stopped.
        package let userIDs: [UserID]
    }
    package let rooms: [Room]
    /// What the device knows once it was told: of each of the user's rooms where somebody types, in order, a
    /// digest of the room and, in the lower half, one of them all.
    package let known: [UInt64]
}

extension ChangeFeed {
    struct TypingUser {
        let userID: UserID
        var until: WallTime

        /// Nobody said so for longer than the limit: if it seems so, the machine's time was set back since.
        func isTyping(_ now: WallTime) -> Bool {
            until > now && until <= now.adding(milliseconds: ChangeFeed.typingLimit)
        }
    }

    /// Somebody types in a room until a moment, or stopped (nil).
    package func setTyping(roomID: RoomID, userID: UserID, until: WallTime?, now: WallTime) {
        let wakes = state.withLock { state -> [Wake] in
            var woken: [Wake] = []
            let slot = state.slot(roomID)
            state.expireTyping(slot, now, &woken)
            let place = state.slots[slot].typing.firstIndex { $0.userID == userID }
            switch (place, until) {
            case (let place?, let until?) where until > now:
                state.slots[slot].typing[place].until = until
                return woken
            case (nil, let until?) where until > now:
                state.slots[slot].typing.append(TypingUser(userID: userID, until: until))
            case (let place?, _): state.slots[slot].typing.remove(at: place)
            default: return woken
            }
            state.noteTyping(slot, &woken)
            return woken
        }
        deliver(wakes)
    }

    /// The longest that somebody types without saying so again, in milliseconds.
    package static let typingLimit: UInt64 = 120_000

    /// The same, as another node says.
    package func hear(_ typing: PeerTyping, now: WallTime) {
        let end = now.adding(milliseconds: min(typing.milliseconds, Self.typingLimit))
        setTyping(
            roomID: typing.roomID,
            userID: typing.userID,
            until: end > now ? end : nil,
            now: now
        )
    }

    /// Who types in a room now, sorted.
    package func typing(in roomID: RoomID, now: WallTime) -> [UserID] {
        state.withLock { state in
            guard let slot = state.slotsByRoom[roomID] else { return [] }
            return state.slots[slot].typingUsers(now)
        }
    }

    /// What is different from what a device knows (`TypingNews.known`) of who types in the user's rooms. What ran
    /// out by `now` is taken out first: nobody waits for a timer to learn it.
    ///
    /// - Parameter roomsMax: Of more rooms at once it is told nothing, since it could not say so again.
    package func typingNews(
        _ subscription: FeedSubscription,
        known: [UInt64],
        roomsMax: Int,
        now: WallTime
    ) -> TypingNews {
        let (news, wakes) = state.withLock { state -> (TypingNews, [Wake]) in
            var woken: [Wake] = []
            guard state.isAlive(subscription), !state.typingRooms.isEmpty || !known.isEmpty else {
                return (TypingNews(rooms: [], known: known), [])
            }
            let told = Dictionary(known.map { ($0 >> 32, $0) }) { $1 }
            var rooms: [TypingNews.Room] = []
            var typists: [UInt64] = []
            var untold: [Int] = []
            for slot in state.subscriptions[subscription.id]!.rooms {
                guard !state.slots[slot].typing.isEmpty || !told.isEmpty else { continue }
                state.expireTyping(slot, now, &woken)
                let room = state.slots[slot]
                guard let before = told[room.digest] else {
                    if room.typists > 0 { untold.append(slot) }
                    continue
                }
                if room.typists > 0 { typists.append(room.typists) }
                if room.typists != before { rooms.append(room.news) }
            }
            for slot in untold.prefix(max(0, roomsMax - typists.count)) {
                typists.append(state.slots[slot].typists)
                rooms.append(state.slots[slot].news)
            }
            return (TypingNews(rooms: rooms, known: typists.sorted()), woken)
        }
        deliver(wakes)
        return news
    }
}

extension ChangeFeed.RoomSlot {
    func typingUsers(_ now: WallTime) -> [UserID] {
        typing.filter { $0.isTyping(now) }.map(\.userID).sorted()
    }

    /// The same on every node that has heard of the same people.
    fileprivate mutating func noteTypists() {
        guard !typing.isEmpty else {
            typists = 0
            return
        }
        let names = typing.map(\.userID).sorted().map(\.raw).joined(separator: "\0")
        typists = digest << 32 | max(1, UInt64(CRC32C.of(Array(names.utf8))))
    }

    fileprivate var digest: UInt64 { UInt64(CRC32C.of(Array(roomID.utf8))) }

    /// To be read once those whose time is up are out of it.
    fileprivate var news: TypingNews.Room {
        TypingNews.Room(roomID: roomID, userIDs: typing.map(\.userID).sorted())
    }
}

extension ChangeFeed.State {
    mutating func noteTyping(_ slot: Int, _ woken: inout [ChangeFeed.Wake]) {
        slots[slot].noteTypists()
        if slots[slot].typing.isEmpty {
            typingRooms.remove(slot)
        } else {
            typingRooms.insert(slot)
        }
        ring(slot, &woken)
    }

    /// Who is no longer in a room types there no longer.
    mutating func stopTyping(
        _ userID: UserID,
        in roomID: RoomID,
        _ woken: inout [ChangeFeed.Wake]
    ) {
        guard let slot = slotsByRoom[roomID],
            let place = slots[slot].typing.firstIndex(where: { $0.userID == userID })
        else { return }
        slots[slot].typing.remove(at: place)
        noteTyping(slot, &woken)
    }

    mutating func expireTyping(_ slot: Int, _ now: WallTime, _ woken: inout [ChangeFeed.Wake]) {
        let before = slots[slot].typing.count
        guard before > 0 else { return }
        slots[slot].typing.removeAll { !$0.isTyping(now) }
        if slots[slot].typing.count != before { noteTyping(slot, &woken) }
    }
}
