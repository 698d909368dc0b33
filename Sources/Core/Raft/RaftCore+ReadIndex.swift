import Primitives

/// A ReadIndex request, which asks how far the log must be applied before a read may be served.
struct ReadRequest: Sendable {
    /// The follower that forwarded the request, or the leader itself.
    var from: ReplicaID
    var token: UInt64
}

/// A FIFO queue of ReadIndex requests that wait for a quorum.
///
/// Each request has a position that this replica never reuses. Heartbeats carry positions, because
/// callers' tokens may repeat.
struct ReadQueue: Sendable {
    private var waiting: [(request: ReadRequest, index: LogIndex)] = []
    private var acknowledged: [(member: ReplicaID, position: UInt64)] = []
    private var lastPosition: UInt64 = 0

    var isEmpty: Bool { waiting.isEmpty }
    var count: Int { waiting.count }
    /// The position that a response to a heartbeat sent now would confirm, or 0 if no read is
    /// waiting.
    var openPosition: UInt64 { waiting.isEmpty ? 0 : lastPosition }

    mutating func add(_ request: ReadRequest, at index: LogIndex) {
        #if PLANTED_BUGS
        if PlantedBug.readMatchedByRequest.isActive, waiting.isEmpty {
            acknowledged = []
            lastPosition = 0
        }
        #endif
        lastPosition += 1
        waiting.append((request, index))
    }

    mutating func acknowledge(_ position: UInt64, by member: ReplicaID) {
        if let slot = acknowledged.firstIndex(where: { $0.member == member }) {
            acknowledged[slot].position = max(acknowledged[slot].position, position)
        } else {
            acknowledged.append((member, position))
        }
    }

    /// Removes and returns the reads that a quorum has confirmed.
    mutating func takeConfirmed(by quorum: JointQuorum) -> [(request: ReadRequest, index: LogIndex)]
    {
        let confirmed = quorum.committed { member in
            LogIndex(acknowledged.first { $0.member == member }?.position ?? 0)
        }
        let firstPosition = lastPosition - UInt64(waiting.count) + 1
        guard let confirmed, confirmed.raw >= firstPosition else { return [] }
        let count = Int(min(confirmed.raw, lastPosition) - firstPosition) + 1
        let taken = Array(waiting.prefix(count))
        waiting.removeFirst(count)
        return taken
    }

    /// Removes and returns all requests. Positions continue to increase.
    mutating func reset() -> [ReadRequest] {
        let requests = waiting.map(\.request)
        waiting = []
        acknowledged = []
        return requests
    }
}

extension RaftCore {
    /// Requests a read index. The token comes back in `Ready.readStates`, or in
    /// `Ready.droppedReads` if there will be no result. A follower's request to the leader, or the
    /// response, can be lost, so callers need their own timeout.
    mutating func readIndex(token: UInt64) {
        switch role {
        case .leader: serve(ReadRequest(from: id, token: token))
        case .follower where leader != .none:
            var message = Message(.readIndex, to: leader)
            message.context = token
            send(message)
        default: droppedReads.append(token)
        }
    }

    mutating func serve(_ request: ReadRequest) {
        guard reads.count + earlyReads.count < settings.maxPendingReads else {
            // Only a local caller can be notified. Remote callers rely on their timeout.
            if request.from == id { droppedReads.append(request.token) }
            return
        }
        // A leader knows how far its predecessors committed only after its own first commit.
        guard hasCommittedInTerm else {
            earlyReads.append(request)
            return
        }
        let isOnlyVoter =
            tracker.isSingleton && tracker.configuration.voters[0] == id
        if isOnlyVoter || hasLease {
            respond(request, with: log.committed)
            return
        }
        reads.add(request, at: log.committed)
        needsReadHeartbeat = true
    }

    /// Sends one round of heartbeats for all reads since the last `Ready`.
    mutating func sendReadHeartbeats() {
        if needsReadHeartbeat { broadcastHeartbeat() }
    }

    mutating func releaseEarlyReads() {
        guard !earlyReads.isEmpty, hasCommittedInTerm else { return }
        let requests = earlyReads
        earlyReads = []
        for request in requests { serve(request) }
    }

    mutating func confirmReads(_ message: Message) {
        guard message.context != 0 else { return }
        reads.acknowledge(message.context, by: message.from)
        for (request, index) in reads.takeConfirmed(by: tracker.quorum) {
            respond(request, with: index)
        }
    }

    private mutating func respond(_ request: ReadRequest, with index: LogIndex) {
        if request.from == id {
            readStates.append(ReadState(token: request.token, index: index))
            return
        }
        var message = Message(.readIndexResponse, to: request.from)
        message.index = index
        message.context = request.token
        send(message)
    }

    mutating func abandonReads() -> [UInt64] {
        dropReads()
        defer {
            droppedReads = []
            readStates = []
        }
        return droppedReads + readStates.map(\.token)
    }

    /// Drops all waiting reads after leadership is lost. Local callers are notified, and remote
    /// callers retry.
    mutating func dropReads() {
        if reads.isEmpty, earlyReads.isEmpty { return }
        for request in reads.reset() + earlyReads where request.from == id {
            droppedReads.append(request.token)
        }
        earlyReads = []
        needsReadHeartbeat = false
    }
}
