package import MatrixModel
package import Partitions
package import Primitives
import Synchronization

/// A thread-safe presence service for this node's clients. It connects a `PresenceTable` to a clock
/// and to the other nodes. Presence is never stored on disk.
///
/// The owner must call `tick` every `tickMilliseconds`. Changes are recorded immediately but are
/// only distributed by `tick` and `broadcast`.
package final class PresenceTracker: Sendable {
    private struct Outgoing {
        var messages: [(to: NodeID, message: PeerMessage)] = []
        var isSending = false
    }

    /// The interval at which the owner calls `tick`.
    package let tickMilliseconds: UInt64
    private let table: UnfairMutex<PresenceTable>
    /// The numbered messages that wait to be sent. One thread at a time sends them, which keeps them
    /// in order.
    private let outgoing = Mutex(Outgoing())
    private let now: @Sendable () -> WallTime
    private let others: @Sendable () -> [NodeID]
    private let send: @Sendable ([(to: NodeID, message: PeerMessage)]) -> Void

    /// - Parameter instanceID: A random number that is chosen at each start.
    /// - Parameter intervalMilliseconds: The minimum time between two published changes of one
    ///   user. Syncs are woken at most every two intervals, and a silent node's users go offline
    ///   after six.
    /// - Parameter now: A clock that never goes back.
    package init(
        of node: NodeID,
        instanceID: UInt32,
        intervalMilliseconds: UInt64 = 5_000,
        now: @escaping @Sendable () -> WallTime,
        others: @escaping @Sendable () -> [NodeID],
        send: @escaping @Sendable ([(to: NodeID, message: PeerMessage)]) -> Void
    ) {
        tickMilliseconds = intervalMilliseconds / 5
        table = UnfairMutex(
            PresenceTable(
                of: node,
                instanceID: instanceID,
                intervalMilliseconds: intervalMilliseconds,
                now: now()
            )
        )
        self.now = now
        self.others = others
        self.send = send
    }

    // MARK: Client input

    /// Records a sync request that may wait for up to `milliseconds`.
    ///
    /// - Parameter requested: The request's `set_presence` value. Nil means online.
    package func sync(
        _ userID: UserID,
        _ deviceID: DeviceID,
        presence requested: Presence?,
        waiting milliseconds: UInt64
    ) {
        let now = now()
        table.withLock {
            $0.sync(userID, deviceID, presence: requested, waiting: milliseconds, now: now)
        }
    }

    /// Sets a device's presence and the user's status message.
    ///
    /// - Parameter status: The status message, or an empty string for none.
    package func set(
        _ presence: Presence,
        status: String,
        of userID: UserID,
        _ deviceID: DeviceID
    ) {
        let now = now()
        table.withLock { $0.set(presence, status: status, of: userID, deviceID, now: now) }
    }

    /// Records an action which shows that the user is active.
    package func recordActivity(_ userID: UserID) {
        let now = now()
        table.withLock { $0.recordActivity(userID, now: now) }
    }

    /// Removes the presence of devices that have logged out.
    ///
    /// - Parameter devices: The devices, or nil if the whole account has been closed.
    package func end(_ userID: UserID, devices: [DeviceID]?) {
        let now = now()
        table.withLock { $0.end(userID, devices: devices, now: now) }
    }

    // MARK: Distribution

    package func currentPresence(_ userID: UserID) -> PresenceEvent {
        let now = now()
        return table.withLock { $0.presenceEvent(userID, now: now) }
    }

    /// Returns the presence changes since `cursor` of the users who share a room with `userID`.
    ///
    /// - Parameter newRooms: The rooms that the user has joined since the cursor.
    /// - Parameter rooms: Reads the user's current rooms. It is called only if they may have
    ///   changed.
    package func updates(
        for userID: UserID,
        since cursor: PresenceCursor?,
        newRooms: [RoomID],
        in response: PresenceUpdates.Response,
        rooms: () throws -> [RoomID]
    ) rethrows -> PresenceUpdates {
        let now = now()
        // Try again after reading the rooms. If they keep changing, the next sync pass delivers the
        // updates.
        for _ in 0..<2 {
            let (updates, version) = table.withLock { table in
                (
                    table.updates(
                        for: userID,
                        since: cursor,
                        newRooms: newRooms,
                        in: response,
                        now: now
                    ),
                    table.readVersion(of: userID)
                )
            }
            if let updates { return updates }
            let read = try rooms()
            table.withLock { $0.setRooms(of: userID, read, readVersion: version ?? 0) }
        }
        return PresenceUpdates(cursor: cursor)
    }

    /// Sends the changes since the last tick to the other nodes and publishes them to local
    /// clients.
    ///
    /// - Parameter rooms: Reads a user's rooms, or returns nil if they are currently unavailable.
    /// - Parameter usersSharingRooms: Reads some of the users who share a room with a user.
    /// - Returns: The users whose syncs must be woken.
    package func tick(
        rooms: (UserID) -> [RoomID]?,
        usersSharingRooms: (UserID) -> [UserID]
    ) -> [UserID] {
        let others = others()
        let (unread, staleViewers) = table.withLock { table in
            (table.takeUnread(Self.roomReadsMax), table.takeStaleViewers(Self.staleViewersMax))
        }
        // The state store is read without the lock, so that syncs can continue.
        for (userID, version) in unread {
            guard let read = rooms(userID) else { continue }
            table.withLock { $0.setRooms(of: userID, read, readVersion: version) }
        }
        for userID in staleViewers {
            let known = usersSharingRooms(userID)
            table.withLock { $0.markUnknown(known) }
        }
        let now = now()
        table.withLock { $0.checkPeers(others, now: now) }
        // Thousands of users can become idle at once, and event loops also take this lock.
        var next: Int? = 0
        while let first = next { next = table.withLock { $0.reviewBatch(from: first, now: now) } }
        let usersToWake = table.withLock { table in
            enqueue(table.pendingMessages(to: others, now: now))
            let usersToWake = table.usersToWake(now: now)
            table.evict(now: now)
            return usersToWake
        }
        flush()
        return usersToWake
    }

    /// Sends a user's state to the other nodes without waiting for the next tick. The caller must
    /// limit the rate.
    package func broadcast(_ userID: UserID) {
        let others = others()
        let now = now()
        table.withLock { table in
            if let number = table.numbers[userID] { table.send(number, now) }
            enqueue(table.pendingMessages(to: others, now: now))
        }
        flush()
    }

    private func enqueue(_ messages: [(to: NodeID, letter: PeerPresence)]) {
        outgoing.withLock { outgoing in
            for (to, letter) in messages { outgoing.messages.append((to, .presence(letter))) }
        }
    }

    private func flush() {
        while true {
            let messages = outgoing.withLock { outgoing -> [(to: NodeID, message: PeerMessage)] in
                guard !outgoing.isSending, !outgoing.messages.isEmpty else { return [] }
                defer { outgoing = Outgoing(messages: [], isSending: true) }
                return outgoing.messages
            }
            guard !messages.isEmpty else { return }
            send(messages)
            outgoing.withLock { $0.isSending = false }
        }
    }

    /// The maximum number of users whose rooms are read in one tick. Each read takes about 0.1 ms.
    private static let roomReadsMax = 500
    private static let staleViewersMax = 50

    /// Reports that a user's room memberships have changed.
    package func invalidateRooms(of userID: UserID) {
        table.withLock { $0.invalidateRooms(of: userID) }
    }

    /// Records that the rooms of any user may have changed.
    package func invalidateAllRooms() { table.withLock { $0.invalidateAllRooms() } }

    /// Applies a presence message from another node.
    package func receive(_ message: PeerPresence) {
        let now = now()
        let superseded = table.withLock { table -> UserID? in
            table.receive(message, now: now)
            return table.outbox.first.map { table.users[$0].userID }
        }
        // The other nodes must stop counting a presence that its device has replaced.
        if let superseded { broadcast(superseded) }
    }
}
