import MatrixModel

/// The limits for a burst: the wake-ups for an urgent change in a room with many subscribers.
///
/// A burst wakes a few waiters at a time, and the bursts of different rooms take turns. A waiter stays
/// registered until a thread is ready to serve it. A message in another room therefore overtakes the
/// burst, even for the users who are in both rooms.
package struct BurstPolicy: Sendable {
    /// The largest number of subscribers that one change wakes at once.
    let subscribersMax: Int
    /// The number of threads that serve bursts. With more threads than event loops, their responses
    /// would queue in front of those for other rooms.
    let jobsMax: Int

    package init(subscribersMax: Int = 200, jobsMax: Int = 2) {
        precondition(jobsMax > 0, "no thread serves bursts")
        self.subscribersMax = subscribersMax
        self.jobsMax = jobsMax
    }
}

extension ChangeFeed {
    /// The pending changes of one room in one scope.
    struct Burst {
        let roomID: RoomID
        let scope: FeedScope
        /// The serial number of the last change.
        var serial: UInt64
        /// The subscriptions that the current round has not reached.
        var remaining: ArraySlice<Int>
        /// Whether another round follows, because a change arrived during the current one.
        var isRepeated = false
    }

    /// Serves one slice of the next burst, and then queues a job for the next slice.
    func wakeBurstSlice() {
        for wake in state.withLock({ $0.takeBurstSlice() }) { wake() }
        update { state, _ in state.burstJobs -= 1 }
    }
}

extension ChangeFeed.State {
    /// Records an urgent change for all subscribers of a room, without visiting them.
    mutating func startBurst(in slot: Int, _ scope: FeedScope) {
        serial += 1
        let roomID = slots[slot].roomID
        if let index = bursts.firstIndex(where: { $0.scope == scope && $0.roomID == roomID }) {
            bursts[index].serial = serial
            bursts[index].isRepeated = true
        } else {
            let subscribers = slots[slot].subscribers[...]
            bursts.append(
                .init(roomID: roomID, scope: scope, serial: serial, remaining: subscribers)
            )
        }
    }

    fileprivate mutating func takeBurstSlice() -> [ChangeFeed.Wake] {
        guard !bursts.isEmpty else { return [] }
        var burst = bursts.removeFirst()
        var wakes: [ChangeFeed.Wake] = []
        for _ in 0..<ChangeFeed.subscriptionsPerJob {
            guard wakes.count < ChangeFeed.wakesPerJob, let id = burst.remaining.popFirst() else {
                break
            }
            wake(id, for: burst.serial, in: burst.scope, .urgent, &wakes)
        }
        if burst.remaining.isEmpty, burst.isRepeated, let slot = slotsByRoom[burst.roomID] {
            (burst.remaining, burst.isRepeated) = (slots[slot].subscribers[...], false)
        }
        if !burst.remaining.isEmpty { bursts.append(burst) }
        return wakes
    }
}
