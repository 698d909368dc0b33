import MessageLog
import Partitions
import Primitives

/// The request schedule for one Raft snapshot: which parts are missing, and which node to ask.
///
/// All requests go to one node until it lacks a part or does not respond, and then to the next.
struct SnapshotDownload: Sendable {
    private struct Request: Sendable {
        let node: NodeID
        let sentAt: MonotonicTime
    }

    /// The delay after every source has failed once.
    private static let retryMilliseconds: UInt64 = 200

    let offer: SnapshotOffer
    /// The replica's latest demand, which may be for a newer snapshot.
    var demand: SnapshotDemand
    var demandedAt: MonotonicTime
    private var lacking: Set<Int> = [SnapshotTransferMessage.descriptionPart]
    /// The parts to request, the next one last.
    private var unrequested = [SnapshotTransferMessage.descriptionPart]
    private var inFlight: [Int: Request] = [:]
    private var sourceChanges = 0
    /// The number of sources that have failed since a part last arrived.
    private var failures = 0
    private var resumeAt = MonotonicTime.zero

    init(_ demand: SnapshotDemand, now: MonotonicTime) {
        offer = demand.offer
        self.demand = demand
        demandedAt = now
    }

    var source: NodeID { demand.sources[sourceChanges % demand.sources.count] }
    var isComplete: Bool { lacking.isEmpty }
    /// The node of each request in flight, in no particular order.
    var askedNodes: [NodeID] { inFlight.values.map(\.node) }

    /// Whether the leader offers another snapshot, and this one has not begun or is unavailable.
    var isSuperseded: Bool {
        demand.offer.tail.index != offer.tail.index
            && (lacks(SnapshotTransferMessage.descriptionPart) || failures >= demand.sources.count)
    }

    func lacks(_ part: Int) -> Bool { lacking.contains(part) }

    /// Adds the chunks that the description lists.
    mutating func expect(chunkCount: Int) {
        unrequested = (0..<chunkCount).reversed().map { $0 + 1 }
        lacking.formUnion(unrequested)
    }

    /// Returns the next part to request from `source`, and treats the request as sent.
    mutating func nextRequest(now: MonotonicTime) -> Int? {
        guard now >= resumeAt else { return nil }
        while let part = unrequested.popLast() {
            guard lacks(part) else { continue }
            inFlight[part] = Request(node: source, sentAt: now)
            return part
        }
        return nil
    }

    mutating func received(_ part: Int) {
        lacking.remove(part)
        inFlight[part] = nil
        failures = 0
    }

    /// Schedules a part again that `node` did not supply.
    mutating func failed(_ part: Int, at node: NodeID, now: MonotonicTime) {
        guard inFlight[part]?.node == node else { return }
        inFlight[part] = nil
        unrequested.append(part)
        guard node == source else { return }
        sourceChanges += 1
        failures += 1
        if failures >= demand.sources.count {
            resumeAt = now.adding(milliseconds: Self.retryMilliseconds)
        }
    }

    /// Schedules the parts again whose responses are overdue.
    ///
    /// - Parameter timeout: Returns the timeout for a node, in milliseconds.
    mutating func expireRequests(now: MonotonicTime, timeout: (NodeID) -> UInt64) {
        let late = inFlight.filter {
            $0.value.sentAt.adding(milliseconds: timeout($0.value.node)) < now
        }
        for (part, request) in late.sorted(by: { $0.key > $1.key }) {
            failed(part, at: request.node, now: now)
        }
    }
}
