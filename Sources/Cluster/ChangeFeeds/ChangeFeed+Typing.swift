package import MatrixModel
package import Partitions
package import Primitives
import Synchronization

/// The typing notifications to send in one sync response. Typing state is held only in memory and
/// is never logged.
///
/// A sync token therefore has no log position for typing. Instead, it contains digests of the
/// typing users per room that the device last received. Any node can send the differences, even if
/// it never saw the earlier state. A client that alternates between nodes is not woken repeatedly,
/// and never shows a user as typing indefinitely.
package struct TypingUpdates: Sendable, Equatable {
    /// The users who are typing in one room.
    package struct Room: Sendable, Equatable {
        package let roomID: RoomID
        /// The typing users, sorted. The list is empty when the last user has stopped.
        package let userIDs: [UserID]
    }
    package let rooms: [Room]
    /// The device's state after this response, as one sorted value for each of the user's rooms in
    /// which a user is typing. The upper 32 bits are a digest of the room ID, and the lower 32 bits
    /// are a digest of the typing users.
    package let known: [UInt64]
}

extension ChangeFeed {
    struct TypingUser {
        let userID: UserID
        var until: WallTime

        /// A timeout never exceeds the limit. An expiry beyond the limit means that the system
        /// clock was set back, so it counts as expired.
        func isTyping(_ now: WallTime) -> Bool {
            until > now && until <= now.adding(milliseconds: ChangeFeed.typingLimit)
        }
    }

    /// Records that a user is typing in a room until the given time, or has stopped if `until` is
    /// nil.
    package func setTyping(roomID: RoomID, userID: UserID, until: WallTime?, now: WallTime) {
        update { state, _ in
            let slot = state.slot(roomID)
            state.expireTyping(slot, now)
            let offset = state.slots[slot].typing.firstIndex { $0.userID == userID }
            switch (offset, until) {
            case (let offset?, let until?) where until > now:
                state.slots[slot].typing[offset].until = until
            case (nil, let until?) where until > now:
                state.slots[slot].typing.append(TypingUser(userID: userID, until: until))
                state.typingChanged(slot, .typingStart)
            case (let offset?, _):
                state.slots[slot].typing.remove(at: offset)
                state.typingChanged(slot, .typingEnd)
            default: break
            }
        }
        for observer in typingObservers.withLock({ $0 }) { observer(roomID) }
    }

    /// Registers an observer that is called after a user starts, continues or stops typing in a
    /// room, but not after a timeout. It must not block.
    package func observeTyping(_ body: @escaping @Sendable (RoomID) -> Void) {
        typingObservers.withLock { $0.append(body) }
    }

    /// The maximum duration of a typing notification that is not renewed, in milliseconds.
    package static let typingLimit: UInt64 = 120_000

    /// Applies a typing notification from another node.
    package func receive(_ typing: PeerTyping, now: WallTime) {
        let end = now.adding(milliseconds: min(typing.milliseconds, Self.typingLimit))
        setTyping(
            roomID: typing.roomID,
            userID: typing.userID,
            until: end > now ? end : nil,
            now: now
        )
    }

    /// Returns the users who are typing in a room, sorted.
    package func typing(in roomID: RoomID, now: WallTime) -> [UserID] {
        state.withLock { state in
            guard let slot = state.slotsByRoom[roomID] else { return [] }
            return state.slots[slot].typingUsers(now)
        }
    }

    /// Returns the typing state of the user's rooms where it differs from `known` (see
    /// `TypingUpdates.known`). Expired notifications are removed first, so the result does not
    /// depend on a timer.
    ///
    /// - Parameters:
    ///   - roomsMax: The maximum number of rooms that the device's token can track. Further rooms
    ///     are omitted.
    ///   - available: The only rooms that the response can contain, if there is such a limit. The
    ///     state of all other rooms in `known` is unchanged.
    package func typingUpdates(
        _ subscription: FeedSubscription,
        known: [UInt64],
        roomsMax: Int,
        only available: Set<RoomID>? = nil,
        now: WallTime
    ) -> TypingUpdates {
        update { state, _ in
            guard state.isAlive(subscription), !state.typingRooms.isEmpty || !known.isEmpty else {
                return TypingUpdates(rooms: [], known: known)
            }
            var rooms: [TypingUpdates.Room] = []
            var typists: [UInt64] = []
            var unsent: [Int] = []
            var slots = state.subscriptions[subscription.id]!.rooms
            if let available {
                slots = slots.filter { available.contains(state.slots[$0].roomID) }
                let digests = Set(slots.map { state.slots[$0].digest })
                typists = known.filter { !digests.contains($0 >> 32) }
            }
            for slot in slots {
                if state.slots[slot].typists > 0 { state.expireTyping(slot, now) }
                let (digest, current) = (state.slots[slot].digest, state.slots[slot].typists)
                guard let before = known.last(where: { $0 >> 32 == digest }) else {
                    if current > 0 { unsent.append(slot) }
                    continue
                }
                if current > 0 { typists.append(current) }
                if current != before { rooms.append(state.slots[slot].update) }
            }
            for slot in unsent.prefix(max(0, roomsMax - typists.count)) {
                typists.append(state.slots[slot].typists)
                rooms.append(state.slots[slot].update)
            }
            return TypingUpdates(rooms: rooms, known: typists.sorted())
        }
    }
}

extension ChangeFeed.RoomSlot {
    func typingUsers(_ now: WallTime) -> [UserID] {
        typing.filter { $0.isTyping(now) }.map(\.userID).sorted()
    }

    /// Recomputes the digest, which is identical on all nodes that know of the same typing users.
    fileprivate mutating func updateTypistsDigest() {
        guard !typing.isEmpty else {
            typists = 0
            return
        }
        let names = typing.map(\.userID).sorted().map(\.raw).joined(separator: "\0")
        typists = digest << 32 | max(1, UInt64(CRC32C.of(Array(names.utf8))))
    }

    /// The room's current typing state. Remove expired notifications before reading it.
    fileprivate var update: TypingUpdates.Room {
        TypingUpdates.Room(roomID: roomID, userIDs: typing.map(\.userID).sorted())
    }
}

extension ChangeFeed.State {
    mutating func typingChanged(_ slot: Int, _ change: BackgroundChange) {
        slots[slot].updateTypistsDigest()
        if slots[slot].typing.isEmpty {
            typingRooms.remove(slot)
        } else {
            typingRooms.insert(slot)
        }
        enqueue(change, in: slot)
    }

    /// Removes the typing notification of a user who has left the room.
    mutating func stopTyping(_ userID: UserID, in roomID: RoomID) {
        guard let slot = slotsByRoom[roomID],
            let offset = slots[slot].typing.firstIndex(where: { $0.userID == userID })
        else { return }
        slots[slot].typing.remove(at: offset)
        typingChanged(slot, .typingEnd)
    }

    mutating func expireTyping(_ slot: Int, _ now: WallTime) {
        let before = slots[slot].typing.count
        guard before > 0 else { return }
        slots[slot].typing.removeAll { !$0.isTyping(now) }
        if slots[slot].typing.count != before { typingChanged(slot, .typingEnd) }
    }
}
