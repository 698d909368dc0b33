package import MatrixModel
package import Partitions
package import Primitives
import Synchronization

/// Who is there, for the clients of this node: a `PresenceBook` that any thread may ask, with a clock and the other
/// nodes. Nothing of it is ever stored.
///
/// `turn` has to be called every `turnMilliseconds`: until then, what people say is known here and told to nobody.
package final class PresenceBoard: Sendable {
    /// The interval at which the owner calls `turn`.
    package let turnMilliseconds: UInt64
    private let book: Mutex<PresenceBook>
    private let now: @Sendable () -> WallTime
    private let others: @Sendable () -> [NodeID]
    private let send: @Sendable ([(to: NodeID, message: PeerMessage)]) -> Void

    /// - Parameters:
    ///   - life: drawn anew at each start.
    ///   - intervalMilliseconds: The minimum time between two published changes of one user. Syncs are
    ///     woken at most every two intervals, and a silent node's users go offline after six.
    ///   - now: A clock that never goes back.
    package init(
        of node: NodeID,
        life: UInt32,
        intervalMilliseconds: UInt64 = 5_000,
        now: @escaping @Sendable () -> WallTime,
        others: @escaping @Sendable () -> [NodeID],
        send: @escaping @Sendable ([(to: NodeID, message: PeerMessage)]) -> Void
    ) {
        turnMilliseconds = intervalMilliseconds / 5
        book = Mutex(
            PresenceBook(
                of: node,
                life: life,
                intervalMilliseconds: intervalMilliseconds,
                now: now()
            )
        )
        self.now = now
        self.others = others
        self.send = send
    }

    // MARK: What people say

    /// A client asks for news, and may wait for so long.
    /// - Parameter word: what it says of its person; nil for nothing, which says that they are there.
    package func sync(
        _ userID: UserID,
        _ deviceID: DeviceID,
        saying word: Presence?,
        waiting milliseconds: UInt64
    ) {
        let now = now()
        book.withLock {
            $0.sync(userID, deviceID, saying: word, waiting: milliseconds, now: now)
        }
    }

    /// - Parameter status: empty for none.
    package func set(
        _ presence: Presence,
        status: String,
        of userID: UserID,
        _ deviceID: DeviceID
    ) {
        let now = now()
        book.withLock { $0.set(presence, status: status, of: userID, deviceID, now: now) }
    }

    /// Somebody does something that shows that they are there.
    package func act(_ userID: UserID) {
        let now = now()
        book.withLock { $0.act(userID, now: now) }
    }

    /// These devices are logged out.
    /// - Parameter devices: nil for a person who is gone.
    package func end(_ userID: UserID, devices: [DeviceID]?) {
        let now = now()
        book.withLock { $0.end(userID, devices: devices, now: now) }
    }

    // MARK: What others are told

    package func seen(_ userID: UserID) -> PresenceEvent {
        let now = now()
        return book.withLock { $0.seen(userID, now: now) }
    }

    /// Whose presence changed since somebody was last told, of those who share a room with them.
    ///
    /// - Parameters:
    ///   - newRooms: rooms that they came into since.
    ///   - rooms: reads those that they are in now; asked where they may be others than before.
    package func news(
        for userID: UserID,
        since place: PresenceMark?,
        newRooms: [RoomID],
        rooms: () throws -> [RoomID]
    ) rethrows -> PresenceNews {
        let now = now()
        // Once more where they change meanwhile; then the next look has to do.
        for _ in 0..<2 {
            let (news, reading) = book.withLock { book in
                (
                    book.news(for: userID, since: place, newRooms: newRooms, now: now),
                    book.reading(of: userID)
                )
            }
            if let news { return news }
            let read = try rooms()
            book.withLock { $0.setRooms(of: userID, read, reading: reading ?? 0) }
        }
        return PresenceNews(place: place)
    }

    /// What changed since the last turn goes to the other nodes, and to whoever listens here.
    ///
    /// - Parameters:
    ///   - rooms: reads which rooms somebody is in; nil where that cannot be said now.
    ///   - acquaintances: reads some of the people who share a room with somebody.
    /// - Returns: Whose syncs are to look again.
    package func turn(
        rooms: (UserID) -> [RoomID]?,
        acquaintances: (UserID) -> [UserID]
    ) -> [UserID] {
        let others = others()
        let (unread, strangers) = book.withLock { book in
            (book.takeUnread(Self.readingsMax), book.takeStrangers(Self.strangersMax))
        }
        // Rows are read without the lock: syncs go on meanwhile.
        for (userID, reading) in unread {
            guard let read = rooms(userID) else { continue }
            book.withLock { $0.setRooms(of: userID, read, reading: reading) }
        }
        for userID in strangers {
            let known = acquaintances(userID)
            book.withLock { $0.recall(known) }
        }
        let now = now()
        let (letters, rings) = book.withLock { book in
            book.watch(others, now: now)
            book.review(now: now)
            let letters = book.letters(to: others, now: now)
            let rings = book.rings(now: now)
            book.forget(now: now)
            return (letters, rings)
        }
        if !letters.isEmpty { send(letters.map { ($0.to, .presence($0.letter)) }) }
        return rings
    }

    /// People whose rooms are read in one turn: each takes some 0.1 ms.
    private static let readingsMax = 500
    private static let strangersMax = 50

    /// Somebody is in other rooms than before.
    package func noteRooms(of userID: UserID) { book.withLock { $0.noteRooms(of: userID) } }

    /// What another node says.
    package func hear(_ letter: PeerPresence) {
        let now = now()
        book.withLock { $0.hear(letter, now: now) }
    }
}
