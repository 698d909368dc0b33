package import Primitives

/// The intervals and timeouts of failure detection between nodes.
package struct LivenessSettings: Sendable {
    /// The interval between support requests.
    package var requestIntervalNanoseconds: UInt64 = 300_000_000
    /// The duration of support that a node requests from a nearby peer. It tolerates four
    /// consecutive lost requests.
    package var supportNanoseconds: UInt64 = 1_500_000_000
    /// The longest support that a node requests or grants.
    package var supportNanosecondsMax: UInt64 = 2_500_000_000
    /// The clocks of two machines are assumed to drift apart by less than one part in this number.
    /// The recipient of support shortens its duration by that fraction.
    package var driftOneIn: UInt64 = 100
    /// A node exits if its disk does not complete a sync within this time. Its peers already work
    /// without it, and a restart may find a working disk.
    package var diskNanosecondsMax: UInt64 = 20_000_000_000
    /// A node stops requesting support while its scheduler has made no progress for this long,
    /// because the partitions that it leads are unusable.
    package var schedulerStallNanosecondsMax: UInt64 = 5_000_000_000
    /// A node exits if its scheduler makes no progress for this long, as it does for a stalled
    /// disk.
    package var schedulerFatalStallNanoseconds: UInt64 = 20_000_000_000

    package init() {}

    /// Returns the duration of support to request from a peer with the given round-trip time.
    ///
    /// A lost packet stalls a TCP connection for at least one round trip. The duration includes two
    /// round trips, so that the support also survives the loss of the retransmission.
    func requestedNanoseconds(roundTrip: UInt64) -> UInt64 {
        min(supportNanoseconds + 2 * roundTrip, supportNanosecondsMax)
    }
}

/// An input to `NodeLiveness` and `ImpairmentDetector`, in addition to the current time.
package enum LivenessInput: Sendable {
    case message(SupportMessage)
    case latency(LatencyReport)
    /// The nodes that vote in the control partition.
    case voters([NodeID])
    /// The other nodes with which this node shares partitions.
    case peers([NodeID])
    /// A node's process is known to have exited.
    case ended(NodeID)
    /// The disk has completed the requested sync.
    case diskSynced
}

/// The messages and actions that result from one run of `NodeLiveness`.
package struct LivenessOutput: Sendable {
    package var messages: [(to: NodeID, message: SupportMessage)] = []
    /// The new support state, or `nil` if it has not changed.
    package var support: NodeSupport?
    /// Whether the caller must sync the log's disk and run again when the sync completes. No other
    /// write has shown that the disk responds.
    package var needsDiskProbe = false
    /// Whether the disk has exceeded its timeout.
    package var diskIsDead = false
    /// Whether the scheduler has exceeded its timeout.
    package var schedulerIsDead = false
    /// Set if a peer knows a later boot epoch of this node. Either the data directory was rolled
    /// back, or another process runs a copy of it.
    package var laterBootEpoch: UInt64?
}

/// A failure detector that works between pairs of nodes rather than replicas.
///
/// A node grants support to another node, which means that it treats that node as live for a
/// limited time, and it repeatedly requests the same in return. A replica does not campaign while
/// its node supports the leader's node. A leader steps down when no quorum supports it.
///
/// This is a value type without a clock or I/O. It shares no state with the scheduler, so a busy
/// node is considered slow, not dead.
///
/// The grantor honours a grant until it expires by the grantor's own clock, and starts counting
/// later than the recipient does. Grants are not persisted, so a node does not know after a restart
/// what it had granted. If anything more than election timing depends on grants, its replicas cast
/// no vote for the maximum duration of a grant (`RaftSettings.voteGraceTicks`). That delays a
/// restart, whereas persisting grants would cost a sync for every response.
package struct NodeLiveness: Sendable {
    /// Support that this node has granted to another node.
    private struct SupportGrant: Sendable {
        var to: NodeID
        var bootEpoch: UInt64
        var bootTime: WallTime
        /// The value from the newest request.
        var foundFloor: HybridTimestamp
        var floor: HybridTimestamp
        /// The send time of the newest accepted request. Delayed requests must not keep a silent
        /// node live.
        var requestedAt: MonotonicTime
        var epoch: UInt64
        /// The expiry time by this node's clock, or `nil` once the grant has been withdrawn.
        var endsNanoseconds: MonotonicTime?

        init(_ request: SupportRequest) {
            to = request.from
            bootEpoch = request.bootEpoch
            bootTime = request.bootTime
            foundFloor = request.foundFloor
            floor = request.floor
            requestedAt = .zero
            epoch = 0
        }

        func matches(_ request: SupportRequest) -> Bool {
            bootEpoch == request.bootEpoch && foundFloor == request.foundFloor
                && bootTime == request.bootTime
        }

        /// Returns whether `request` comes from a later boot of the node, which must have found
        /// everything that this boot had on disk. The boot epoch alone is insufficient, because a
        /// node that runs from a copy continues counting from the copy's epoch.
        func isBefore(_ request: SupportRequest) -> Bool {
            (floor, bootEpoch) < (request.foundFloor, request.bootEpoch)
        }
    }

    /// The state of the check that the log's disk has completed a sync since the last requests.
    private enum DiskProof: Sendable {
        /// No probe is outstanding.
        case none
        /// A sync was requested and had been outstanding for this long at the last check.
        case awaited(nanoseconds: UInt64, checkedAt: MonotonicTime)
    }

    /// A watchdog for the scheduler, which runs at least once a second. A hung read or a lock can
    /// block the scheduler while liveness keeps running.
    private struct SchedulerWatchdog: Sendable {
        private var steps: UInt64 = 0
        private var checkedAt = MonotonicTime.zero
        /// The time for which the scheduler had made no progress at the last check.
        private(set) var stalledNanoseconds: UInt64 = 0

        mutating func check(_ steps: UInt64, now: MonotonicTime) {
            let passed = min(
                now.nanoseconds(since: checkedAt),
                NodeLiveness.checkIntervalNanoseconds
            )
            stalledNanoseconds = steps == self.steps ? stalledNanoseconds + passed : 0
            (self.steps, checkedAt) = (steps, now)
        }
    }

    /// The interval between checks while the disk does not respond. At most this much time counts
    /// between two checks, because a pause of the whole process is not a fault of the disk or the
    /// scheduler.
    private static var checkIntervalNanoseconds: UInt64 { 500_000_000 }

    private let node: NodeID
    private let bootEpoch: UInt64
    private let bootTime: WallTime
    private let foundFloor: HybridTimestamp
    private let settings: LivenessSettings
    private var peers: [NodeID] = []
    private var grants: [SupportGrant] = []
    private var received: [NodeSupport.Received] = []
    private var roundTrips: [NodeID: RoundTripSamples] = [:]
    private var withdrawals: UInt64 = 0
    private var nextRequests = MonotonicTime.zero
    /// The time of this boot's first requests. Responses to earlier requests are ignored.
    private var firstRequests: MonotonicTime?
    private var syncsSeen: UInt64 = 0
    private var proof = DiskProof.none
    private var scheduler = SchedulerWatchdog()
    /// The offset of the wall clock from the monotonic clock, in milliseconds.
    private var dateAhead: Int64?
    /// If the offset suddenly grows by more than this, the machine was paused without its monotonic
    /// clock advancing. The usual cause is a suspended virtual machine.
    private static var jumpMilliseconds: Int64 { 1_000 }
    private var reportedSupport = NodeSupport()
    /// Whether support requests wait for a sync. If most disks are slow, waiting would leave every
    /// partition without a leader, and no node could serve reads.
    package var waitsForDisk = true

    /// - Parameter bootEpoch: The number of this boot, which is higher than that of any earlier
    ///   boot from this data directory.
    /// - Parameter bootTime: The wall-clock time of this boot.
    /// - Parameter foundFloor: The clock floor that the node found on disk, or the result of
    ///   `beginning(now:)`.
    package init(
        _ node: NodeID,
        bootEpoch: UInt64,
        bootTime: WallTime = .zero,
        foundFloor: HybridTimestamp = .zero,
        settings: LivenessSettings = LivenessSettings()
    ) {
        self.node = node
        self.bootEpoch = bootEpoch
        self.bootTime = bootTime
        self.foundFloor = foundFloor
        self.settings = settings
    }

    /// Returns the value that a node reports instead of its floor when it retains none of its
    /// earlier guarantees. The value is above every real floor and differs each time.
    package static func beginning(now: WallTime) -> HybridTimestamp {
        HybridTimestamp(1 << 63 | HybridTimestamp(now).raw)
    }

    /// The time at which to run again if no input arrives, or `.distantFuture` for never. A node
    /// without peers stays idle.
    package var due: MonotonicTime {
        var due = MonotonicTime.distantFuture
        for grant in grants { due = min(due, grant.endsNanoseconds ?? .distantFuture) }
        guard !peers.isEmpty else { return due }
        return switch proof {
        case .none: min(due, nextRequests)
        case .awaited(_, let checkedAt):
            min(due, checkedAt.adding(nanoseconds: Self.checkIntervalNanoseconds))
        }
    }

    /// Processes the inputs and any expired timers.
    ///
    /// - Parameter wallTime: The machine's wall-clock time.
    /// - Parameter syncs: The number of syncs that the log's disk has completed since boot.
    /// - Parameter steps: The number of steps that the scheduler has completed since boot.
    /// - Parameter floor: The node's durable clock floor.
    package mutating func run(
        _ inputs: [LivenessInput],
        now: MonotonicTime,
        wallTime: WallTime,
        syncs: UInt64,
        steps: UInt64,
        floor: HybridTimestamp = .zero
    ) -> LivenessOutput {
        var output = LivenessOutput()
        // Expire grants first, because the inputs may have been queued for longer than a grant
        // lasts.
        withdrawExpired(now)
        if wasSuspended(now, wallTime) {
            received = []
            firstRequests = now
        }
        for input in inputs {
            switch input {
            case .peers(let nodes): setPeers(nodes)
            case .ended(let peer): withdraw(from: peer)
            case .message(.request(let request)): respond(request, now, &output)
            case .message(.response(let response)): take(response, now, &output)
            // The `syncs` count already reflects the completed sync.
            case .diskSynced: break
            case .latency, .voters: break
            }
        }
        if !peers.isEmpty {
            scheduler.check(steps, now: now)
            output.schedulerIsDead =
                scheduler.stalledNanoseconds >= settings.schedulerFatalStallNanoseconds
            if now >= nextRequests { requestSupport(now, syncs, floor, &output) }
        }
        let support = self.support
        if support != reportedSupport {
            reportedSupport = support
            output.support = support
        }
        return output
    }

    /// Returns whether the machine was suspended, in which case received support may have expired
    /// although the monotonic clock does not show it.
    private mutating func wasSuspended(_ now: MonotonicTime, _ wallTime: WallTime) -> Bool {
        let ahead = Int64(clamping: wallTime.milliseconds) - Int64(clamping: now.milliseconds)
        defer { dateAhead = ahead }
        return dateAhead.map { ahead - $0 > Self.jumpMilliseconds } ?? false
    }

    package var support: NodeSupport {
        NodeSupport(
            given: grants.compactMap { grant in
                guard grant.endsNanoseconds != nil else { return nil }
                return NodeSupport.Given(to: grant.to, epoch: grant.epoch)
            },
            received: received
        )
    }

    /// Returns the lowest recent round-trip time to a peer, or 0 if it is unknown.
    package func roundTripNanoseconds(to peer: NodeID) -> UInt64 {
        roundTrips[peer]?.nanoseconds ?? 0
    }

    private mutating func setPeers(_ nodes: [NodeID]) {
        peers = Set(nodes).subtracting([node]).sorted()
        received.removeAll { !peers.contains($0.by) }
        roundTrips = roundTrips.filter { peers.contains($0.key) }
        // A grant to a removed peer is honoured like any other grant.
        if peers.isEmpty { proof = .none }
    }

    // MARK: Granting support

    private mutating func withdrawExpired(_ now: MonotonicTime) {
        for position in grants.indices {
            guard let ends = grants[position].endsNanoseconds, ends <= now else { continue }
            grants[position].endsNanoseconds = nil
        }
    }

    /// Withdraws support from a peer that has exited. This is safe because only election timing
    /// depends on a grant, which would not be true with leases. If the peer is in fact running, its
    /// next request obtains support in a new epoch.
    private mutating func withdraw(from peer: NodeID) {
        guard let position = grants.firstIndex(where: { $0.to == peer }) else { return }
        grants[position].endsNanoseconds = nil
    }

    private mutating func respond(
        _ request: SupportRequest,
        _ now: MonotonicTime,
        _ output: inout LivenessOutput
    ) {
        guard request.from != node else { return }
        let position = position(of: request)
        let known = grants[position]
        guard known.matches(request) else {
            refuse(request, max(known.bootEpoch, request.bootEpoch + 1), &output)
            return
        }
        guard request.sentNanoseconds > known.requestedAt else { return }
        grants[position].requestedAt = request.sentNanoseconds
        grants[position].floor = request.floor
        let nanoseconds = min(request.nanoseconds, settings.supportNanosecondsMax)
        if known.endsNanoseconds == nil { grants[position].epoch = nextEpoch() }
        grants[position].endsNanoseconds = max(
            known.endsNanoseconds ?? .zero,
            now.adding(nanoseconds: nanoseconds)
        )
        let response = SupportResponse(
            from: node,
            bootEpoch: known.bootEpoch,
            sentNanoseconds: request.sentNanoseconds,
            nanoseconds: nanoseconds,
            epoch: grants[position].epoch
        )
        output.messages.append((request.from, .response(response)))
    }

    /// Returns the index of the grant to the requester, inserting one if necessary. A later boot of
    /// the requester replaces the grant to its previous boot, which no longer leads anything.
    private mutating func position(of request: SupportRequest) -> Int {
        let fresh = SupportGrant(request)
        guard let position = grants.firstIndex(where: { $0.to >= request.from }) else {
            grants.append(fresh)
            return grants.count - 1
        }
        if grants[position].to != request.from {
            grants.insert(fresh, at: position)
        } else if !grants[position].matches(request), grants[position].isBefore(request) {
            grants[position] = fresh
        }
        return position
    }

    private func refuse(
        _ request: SupportRequest,
        _ bootEpoch: UInt64,
        _ output: inout LivenessOutput
    ) {
        let response = SupportResponse(
            from: node,
            bootEpoch: bootEpoch,
            sentNanoseconds: request.sentNanoseconds,
            nanoseconds: 0,
            epoch: 0
        )
        output.messages.append((request.from, .response(response)))
    }

    /// Returns a support epoch that no other boot of this node issues.
    private mutating func nextEpoch() -> UInt64 {
        withdrawals += 1
        return bootEpoch << 32 | withdrawals
    }

    // MARK: Receiving support

    private mutating func requestSupport(
        _ now: MonotonicTime,
        _ syncs: UInt64,
        _ floor: HybridTimestamp,
        _ output: inout LivenessOutput
    ) {
        if syncs == syncsSeen {
            awaitDisk(now, &output)
            if waitsForDisk { return }
        } else {
            syncsSeen = syncs
            proof = .none
        }
        nextRequests = now.adding(nanoseconds: settings.requestIntervalNanoseconds)
        guard scheduler.stalledNanoseconds < settings.schedulerStallNanosecondsMax else { return }
        firstRequests = firstRequests ?? now
        for peer in peers {
            let roundTrip = roundTripNanoseconds(to: peer)
            let request = SupportRequest(
                from: node,
                bootEpoch: bootEpoch,
                bootTime: bootTime,
                sentNanoseconds: now,
                nanoseconds: settings.requestedNanoseconds(roundTrip: roundTrip),
                foundFloor: foundFloor,
                floor: floor
            )
            output.messages.append((peer, .request(request)))
        }
    }

    private mutating func awaitDisk(_ now: MonotonicTime, _ output: inout LivenessOutput) {
        guard case .awaited(let before, let checkedAt) = proof else {
            proof = .awaited(nanoseconds: 0, checkedAt: now)
            output.needsDiskProbe = true
            return
        }
        let waited = before + min(now.nanoseconds(since: checkedAt), Self.checkIntervalNanoseconds)
        proof = .awaited(nanoseconds: waited, checkedAt: now)
        output.diskIsDead = waited >= settings.diskNanosecondsMax
    }

    private mutating func take(
        _ response: SupportResponse,
        _ now: MonotonicTime,
        _ output: inout LivenessOutput
    ) {
        guard let firstRequests, response.sentNanoseconds >= firstRequests else { return }
        if response.bootEpoch > bootEpoch { output.laterBootEpoch = response.bootEpoch }
        // Ignore a response to another boot of this node, whose support ended with it. Also ignore
        // a grant that is longer than any request or precedes its request.
        guard response.bootEpoch == bootEpoch, response.nanoseconds > 0,
            peers.contains(response.from),
            response.nanoseconds <= settings.supportNanosecondsMax, response.sentNanoseconds <= now
        else { return }
        roundTrips[response.from, default: RoundTripSamples()]
            .add(nanoseconds: now.nanoseconds(since: response.sentNanoseconds))
        let drift = response.nanoseconds / settings.driftOneIn
        let ends = response.sentNanoseconds.adding(nanoseconds: response.nanoseconds - drift)
        let grant = NodeSupport.Received(
            by: response.from,
            epoch: response.epoch,
            endsNanoseconds: ends,
            roundTripNanoseconds: roundTripNanoseconds(to: response.from)
        )
        guard let position = received.firstIndex(where: { $0.by >= response.from }) else {
            received.append(grant)
            return
        }
        let known = received[position]
        if known.by != response.from {
            received.insert(grant, at: position)
        } else if ends > known.endsNanoseconds {
            // The peer honours the latest expiry that it has granted, in whichever response.
            received[position] = grant
        }
    }
}
