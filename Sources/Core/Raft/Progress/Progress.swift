package import Primitives

/// The leader's replication state for one member, which determines what the leader may send next.
///
/// Invariant: match < next. In the `snapshot` state, `next` follows the pending snapshot.
package struct Progress: Sendable {
    /// The mode in which the leader replicates to a member.
    package enum State: UInt8, Sendable {
        /// The leader sends one append at a time to find where the logs match.
        case probe
        /// The leader sends appends as fast as the window allows.
        case replicate
        /// The leader waits until a snapshot has brought the follower within range of the log.
        case snapshot
    }

    package let id: ReplicaID
    package internal(set) var isLearner: Bool
    package internal(set) var state = State.probe
    /// Whether the member has responded since the last quorum check.
    package internal(set) var isRecentlyActive = false
    /// Whether appends are paused until a heartbeat response or an acknowledgement arrives.
    package internal(set) var isFlowPaused = false
    /// The highest index known to be durable on the member.
    package internal(set) var match: LogIndex
    package internal(set) var next: LogIndex
    package internal(set) var pendingSnapshot = LogIndex.zero
    /// The highest commit index that was sent to the member.
    private(set) var sentCommit = LogIndex.zero
    /// The commit index that the member last confirmed. Used only with store liveness.
    var confirmedCommit = LogIndex.zero
    /// The latest support epoch in which the member confirmed that it follows this leader.
    var supportEpoch: UInt64 = 0
    /// Whether a `CatchUp` read is in progress for the member.
    var awaitsRead = false
    package internal(set) var inflight: InflightWindow

    init(id: ReplicaID, next: LogIndex, isLearner: Bool, limits: InflightWindow) {
        self.id = id
        self.isLearner = isLearner
        self.next = next
        match = .zero
        inflight = limits
    }

    package var isPaused: Bool { state == .snapshot || isFlowPaused }
    /// Whether the in-flight window is full.
    var isThrottled: Bool { state == .replicate && inflight.isFull }

    // MARK: State transitions

    private mutating func enter(_ state: State) {
        self.state = state
        isFlowPaused = false
        pendingSnapshot = .zero
        inflight.reset()
    }

    /// Starts probing after the last matching index, or after a snapshot that was delivered.
    mutating func becomeProbe() {
        let floor = state == .snapshot ? max(match, pendingSnapshot) : match
        enter(.probe)
        next = floor.next
        sentCommit = min(sentCommit, floor)
    }

    mutating func becomeReplicate() {
        enter(.replicate)
        next = match.next
    }

    mutating func becomeSnapshot(at index: LogIndex) {
        enter(.snapshot)
        pendingSnapshot = index
        next = index.next
        sentCommit = index
    }

    // MARK: Sending

    mutating func sent(entries count: Int, bytes: Int) {
        switch state {
        case .replicate:
            if count > 0 {
                next = next.advanced(by: count)
                inflight.add(next.previous, bytes: bytes)
            }
            // If the window is full, this message acts as a probe, and the next one waits for a
            // response.
            isFlowPaused = inflight.isFull
        case .probe:
            if count > 0 { isFlowPaused = true }
        case .snapshot:
            preconditionFailure("an append was sent while a snapshot is pending")
        }
    }

    /// Returns whether a message that carries only `commit` could advance the follower's commit
    /// index.
    func canUse(commit: LogIndex) -> Bool {
        commit > sentCommit && sentCommit < next.previous
    }

    mutating func sent(commit: LogIndex) { sentCommit = commit }

    // MARK: Responses

    /// Handles an acknowledgement of `index`. Returns false if it is stale.
    mutating func acknowledge(_ index: LogIndex) -> Bool {
        guard index > match else { return false }
        match = index
        next = max(next, index.next)
        isFlowPaused = false
        return true
    }

    /// Handles the rejection of the append that followed `rejected`. Returns false if the rejection
    /// is stale, and otherwise adjusts `next`.
    mutating func reject(_ rejected: LogIndex, hint: LogIndex) -> Bool {
        if state == .replicate {
            guard rejected > match else { return false }
            next = match.next
            sentCommit = min(sentCommit, match)
            return true
        }
        // Only one probe is in flight at a time, so a rejection of any other index is stale.
        guard next.previous == rejected else { return false }
        next = max(min(rejected, hint.next), match.next)
        sentCommit = min(sentCommit, next.previous)
        isFlowPaused = false
        return true
    }
}
