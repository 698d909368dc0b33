import Primitives

/// The leader of a partition on another node, as far as this node knows.
struct RemoteLeader: Hashable, Sendable {
    var replica: ReplicaID
    /// The leader's term. In a later term, it has no state for the requests that it received in
    /// this one.
    var term: Term
    /// This node, to which the leader sends its responses.
    var requester: NodeID
}

/// A table of in-flight requests to remote leaders and from other nodes to local leaders. Both
/// sides hold it only in memory, and a requester retries a request that was lost.
struct PeerRequests: Sendable {
    /// The local component that waits for a remote leader.
    enum Requester: Sendable {
        /// A client's request, identified by the local gateway's token.
        case gateway(token: UInt64)
        /// A partition led here that has sent an outbox message.
        case outbox(PartitionID, OutboxSlot)
        /// A partition led here that is running out of keys.
        case keyBlock(PartitionID)
    }

    struct Sent: Sendable {
        var requester: Requester
        var leader: RemoteLeader
        var sinceTick: UInt64

        fileprivate var isFromClient: Bool {
            if case .gateway = requester { true } else { false }
        }
    }

    /// A request from another node that waits for a local leader.
    struct InboundRequest: Sendable {
        var node: NodeID
        var partition: PartitionID
        var number: UInt64
    }

    private var sent: [PartitionID: [UInt64: Sent]] = [:]
    /// The number of sent requests for which clients of this node are waiting.
    private(set) var clientCount = 0
    private var inbound: [UInt64: InboundRequest] = [:]

    // MARK: Outbound requests

    /// Registers a request whose response will carry `number`.
    mutating func add(_ request: Sent, as number: UInt64, about partition: PartitionID) {
        sent[partition, default: [:]][number] = request
        if request.isFromClient { clientCount += 1 }
    }

    /// Removes and returns the request for a response. Returns `nil` if the response is a duplicate
    /// or too late.
    mutating func take(_ number: UInt64, about partition: PartitionID) -> Sent? {
        guard let found = sent[partition]?.removeValue(forKey: number) else { return nil }
        note([found], goneFrom: partition)
        return found
    }

    /// Removes and returns the requests that will receive no response because the leader has
    /// changed.
    mutating func takeAbandoned(_ partition: PartitionID, by now: RemoteLeader?) -> [Sent] {
        take(from: partition) { $0.leader != now }
    }

    /// Removes and returns the requests that have had no response for `ticks`.
    mutating func takeLate(_ tick: UInt64, after ticks: UInt64) -> [Sent] {
        guard !sent.isEmpty else { return [] }
        return sent.keys.sorted().flatMap { partition in
            take(from: partition) { tick - $0.sinceTick >= ticks }
        }
    }

    var isWaiting: Bool { !sent.isEmpty }
    func isWaiting(for partition: PartitionID) -> Bool { sent[partition] != nil }

    /// Removes and returns the matching requests in the order in which they were sent.
    private mutating func take(
        from partition: PartitionID,
        where isDue: (Sent) -> Bool
    ) -> [Sent] {
        let due = (sent[partition] ?? [:]).filter { isDue($0.value) }.sorted { $0.key < $1.key }
        for (number, _) in due { sent[partition]?[number] = nil }
        let gone = due.map(\.value)
        note(gone, goneFrom: partition)
        return gone
    }

    private mutating func note(_ gone: [Sent], goneFrom partition: PartitionID) {
        clientCount -= gone.count { $0.isFromClient }
        if sent[partition]?.isEmpty == true { sent[partition] = nil }
    }

    // MARK: Inbound requests

    /// Registers the request to which a local leader will respond under `token`.
    mutating func addInbound(_ inboundRequest: InboundRequest, as token: UInt64) {
        inbound[token] = inboundRequest
    }

    var hasInbound: Bool { !inbound.isEmpty }

    mutating func removeInbound(_ token: UInt64) -> InboundRequest? {
        inbound.removeValue(forKey: token)
    }
}
