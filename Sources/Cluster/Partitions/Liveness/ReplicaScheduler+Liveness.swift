import Homeserver
import KeyValue
import Primitives
import Raft

/// Reacts to the liveness of peers. `NodeLiveness` detects failures outside the scheduler; the
/// scheduler passes the result to its replicas and sends coalesced heartbeats.
extension ReplicaScheduler {
    /// Passes the current support between nodes to every replica.
    mutating func take(_ support: NodeSupport, now: MonotonicTime) {
        peerTracker.support = support
        peerTracker.links.note(support, now: now, tick: tick)
        let isUnfit = peerTracker.isUnfit
        for id in partitions { with(id) { $0.take(support, now, isUnfit: isUnfit) } }
    }

    /// Processes a peer's coalesced heartbeat.
    mutating func take(_ heartbeat: CoalescedHeartbeat, _ output: inout SchedulerOutput) {
        peerTracker.clocks.note(heartbeat.from, wallTime: heartbeat.wallTime, tick: tick)
        peerTracker.lastHeartbeats[heartbeat.from] = heartbeat.replicas
        peerTracker.ended.remove(heartbeat.from)
        peerTracker.spaces[heartbeat.from] = heartbeat.space
        if heartbeat.isStopping {
            peerTracker.stopping.insert(heartbeat.from)
        } else {
            peerTracker.stopping.remove(heartbeat.from)
        }
        if heartbeat.hasFiles {
            peerTracker.nodesWithFiles.insert(heartbeat.from)
        } else {
            peerTracker.nodesWithFiles.remove(heartbeat.from)
        }
        let earliest = peerTracker.tick(ofSent: heartbeat.lastReceived)
        let peers = peerTracker.nodes
        peerTracker.links.note(heartbeat, sentAfter: earliest, peers: peers, tick: tick)
        noteFreshness(heartbeat, &output)
        for other in heartbeat.replicas {
            guard hasReplica(of: other.partition) else {
                if let own = peerTracker.own { peerTracker.note(other, requester: own) }
                continue
            }
            let isTouched = with(other.partition) { $0.receive(other, floor: heartbeat.floor) }
            if isTouched == true { touch(other.partition) }
            if other.closed.clock > .zero { publishClosedTimestamp(other.partition, &output) }
        }
    }

    /// Checks the peers and sends heartbeats, a few times a second.
    ///
    /// Call this after processing all inputs, so that a disk that has just completed a sync is not
    /// considered stalled.
    ///
    /// - Parameter floor: This node's durable clock floor.
    /// - Parameter settled: The latest timestamp of all entries applied on this node.
    mutating func monitorPeers(
        _ floor: HybridTimestamp,
        _ settled: HybridTimestamp,
        _ reading: ClockReading,
        _ output: inout SchedulerOutput
    ) {
        guard tick >= peerTracker.nextTick else { return }
        peerTracker.nextTick = tick + settings.heartbeatTicks
        findPeers(&output)
        findUnreachablePartitions(&output)
        findPartitionsBehind(&output)
        // The clock of a node without peers is correct by definition.
        if peerTracker.nodes.isEmpty {
            peerTracker.clocks = PeerClocks()
        } else {
            let voters = with(.control) { $0.raft.configuration.voters.map(\.node) } ?? []
            if voters != peerTracker.clocks.voters { output.voterNodes = voters }
            peerTracker.clocks.voters = voters
        }
        let off = peerTracker.clocks.updateOffset(now: reading.machineTime, tick: tick)
        if off != 0 || peerTracker.isClockSkewed { output.aheadMilliseconds = off }
        peerTracker.isClockSkewed = off != 0
        peerTracker.clockSkewMilliseconds =
            -peerTracker.clocks.aheadMilliseconds(now: reading.machineTime, tick: tick)
        guard !peerTracker.nodes.isEmpty, peerTracker.support != nil else {
            return setMayBecomeLeader(true)
        }
        if peerTracker.isStopping { handOver() }
        checkFitness(reading)
        // A leadership transfer needs no support, and its messages can be delayed for seconds.
        setMayBecomeLeader(!peerTracker.isStopping && !peerTracker.isUnfit)
        replaceExitedLeaders()
        closeTimestamps(floor, settled, reading, &output)
        sendHeartbeats(floor, reading, &output)
        peerTracker.wantsFloor = true
    }

    private mutating func setMayBecomeLeader(_ mayBecomeLeader: Bool) {
        for id in partitions { with(id) { $0.raft.mayBecomeLeader = mayBecomeLeader } }
    }

    /// Campaigns in the partitions whose leader's process has exited, without waiting for the
    /// random part of the election timeout. Of two simultaneous pre-candidates, one yields.
    private mutating func replaceExitedLeaders() {
        let exited = peerTracker.ended.filter { !peerTracker.isLive($0) }
        guard !exited.isEmpty else { return }
        for id in partitions {
            guard let leader = remoteLeader(of: id), exited.contains(leader.replica.node) else {
                continue
            }
            with(id) { $0.raft.campaign() }
            touch(id)
        }
    }

    private mutating func findPeers(_ output: inout SchedulerOutput) {
        var own: NodeID?
        var nodes: Set<NodeID> = []
        var knowsMembers = false
        var mayBeOld = false
        for id in partitions {
            with(id) { replica in
                own = replica.raft.id.node
                let members = replica.raft.configuration
                knowsMembers = knowsMembers || !members.voters.isEmpty
                // This check avoids an allocation on a single node. A removed replica is not alone,
                // because the sole voter is another replica.
                let isAlone =
                    members.voters.count == 1 && members.voters.first == replica.raft.id
                    && members.learners.isEmpty && !members.isJoint
                guard !isAlone else {
                    // After a restart, the state store may predate the joining of other nodes.
                    mayBeOld = mayBeOld || replica.applied < replica.membersKnownFrom
                    return
                }
                for member in members.members { nodes.insert(member.node) }
            }
        }
        // A node that waits for its replicas, or for their first entries, also needs its disk to be
        // monitored.
        if !knowsMembers || mayBeOld { nodes.formUnion(membership.peers) }
        if let own { nodes.remove(own) }
        peerTracker.own = own
        let sorted = nodes.filter { !recovery.rejects($0) }.sorted()
        // A single node also reports its empty peer list once, as soon as it is known.
        guard sorted != peerTracker.nodes || (own != nil && !peerTracker.hasResolvedNodes) else {
            return
        }
        peerTracker.hasResolvedNodes = true
        peerTracker.nodes = sorted
        output.peerNodes = sorted
    }

    /// Returns whether the other voters that are live and have a correct clock form a majority in
    /// its partitions. Otherwise this node may be the only remaining one with all entries, and
    /// then no other node can win an election.
    private mutating func isSpare(_ reading: ClockReading) -> Bool {
        let healthy = peerTracker.nodes.filter {
            peerTracker.isLive($0) && !peerTracker.isSlow($0) && isTimely($0, reading)
        }
        return hasMajorityInOwnPartitions(healthy)
    }

    /// Returns the partitions in which this node votes, or all partitions if it votes in none. An
    /// outage of another region does not affect them.
    mutating func ownPartitions() -> [PartitionID] {
        let voting = partitions.filter { id in
            with(id) { $0.raft.configuration.isVoter($0.raft.id) } ?? false
        }
        return voting.isEmpty ? partitions : voting
    }

    /// Returns whether `nodes` hold a majority of the votes in each of `ownPartitions()`.
    mutating func hasMajorityInOwnPartitions(_ nodes: [NodeID]) -> Bool {
        ownPartitions().allSatisfy { id in
            let voters = with(id) { $0.raft.configuration.voters } ?? []
            return voters.isEmpty || 2 * voters.count { nodes.contains($0.node) } > voters.count
        }
    }

    /// Gives up leadership if this node is unfit to lead: it is impaired, its disk is stalled, or
    /// its clock is skewed and it depends on its peers for the time. Leadership passes to a
    /// suitable voter, or else to the winner of an election.
    private mutating func checkFitness(_ reading: ClockReading) {
        let wasUnfit = peerTracker.isUnfit
        peerTracker.isUnfit =
            (peerTracker.isClockSkewed && isSpare(reading))
            || (diskWaitTicks >= settings.stalledTicks
                && !peerTracker.impairmentStatus.areMostDisksSlow)
            || yieldsToFasterPeers()
        guard peerTracker.isUnfit else { return transferLeadershipForSpace() }
        if !wasUnfit {
            peerTracker.lastSuccessors = [:]
            for id in partitions { with(id) { $0.loseSupport() } }
        }
        transferToSuccessors()
    }

    /// Transfers leadership to a node with more disk space, which may accept writes that this node
    /// must reject. If no node has more space, this node remains leader.
    ///
    /// Disks fill at similar rates, and an administrator may prefer another placement, so a
    /// partition moves at most once per cooldown period.
    private mutating func transferLeadershipForSpace() {
        guard space != .enough else { return }
        let leaving = (membership.clusterMembers ?? []).filter(\.isDraining).map(\.id)
        for id in partitions {
            let last = peerTracker.movedForSpace[id]
            guard last.map({ tick - $0 >= settings.spaceCooldownTicks }) ?? true else { continue }
            let isTouched = with(id) { [peerTracker, space] replica in
                replica.transferLeadership {
                    !leaving.contains($0) && peerTracker.hasMoreSpace($0, than: space)
                }
            }
            guard isTouched == true else { continue }
            peerTracker.movedForSpace[id] = tick
            touch(id)
        }
    }

    private mutating func closeTimestamps(
        _ floor: HybridTimestamp,
        _ settled: HybridTimestamp,
        _ reading: ClockReading,
        _ output: inout SchedulerOutput
    ) {
        let time = max(HybridTimestamp(reading.wallTime), settled)
        for id in partitions {
            with(id) { $0.closeTimestamp(floor, upTo: time) }
            publishClosedTimestamp(id, &output)
        }
    }

    private mutating func publishClosedTimestamp(_ id: PartitionID, _ output: inout SchedulerOutput)
    {
        let closed = with(id) { $0.closed.latest.clock } ?? .zero
        guard closed > peerTracker.publishedClosed[id] ?? .zero else { return }
        peerTracker.publishedClosed[id] = closed
        output.closed.append((id, closed))
    }

    private mutating func sendHeartbeats(
        _ floor: HybridTimestamp,
        _ reading: ClockReading,
        _ output: inout SchedulerOutput
    ) {
        var heartbeats = peerTracker.gone
        heartbeats.reserveCapacity(heartbeats.count + partitions.count)
        var own: NodeID?
        for id in partitions {
            with(id) { replica in
                own = replica.raft.id.node
                heartbeats.append(replica.heartbeat)
            }
        }
        guard let own else { return }
        let number = numbers.take()
        peerTracker.noteSent(number, tick)
        output.heartbeat = number
        let reached = peerTracker.nodes.filter { peerTracker.links.isSteady($0, tick) }
        let unreached = self.unreached(by: own)
        let declinesLeadership =
            withholdsReplica() || (peerTracker.isUnfit && !peerTracker.isImpaired(own))
        for node in peerTracker.nodes {
            let heartbeat = CoalescedHeartbeat(
                from: own,
                number: number,
                lastReceived: peerTracker.lastReceived[node] ?? 0,
                wallTime: reading.machineTime,
                floor: floor,
                // A node that must not lead reports no space, so that no peer transfers leadership
                // to it. The peers of an impaired node know the actual cause.
                space: declinesLeadership ? .critical : space,
                isStopping: peerTracker.isStopping,
                hasFiles: peerTracker.hasFiles,
                reached: reached,
                unreached: unreached,
                replicas: heartbeats
            )
            output.peerMessages.append((node, .heartbeat(heartbeat)))
        }
    }

    /// Returns the timestamp to use for the clock floor, which is not ahead of the majority's time.
    /// A floor in the future would pass to any leader elected with this node's vote, long after the
    /// clock was corrected.
    ///
    /// If the clocks of all nodes were set back, however, committed timestamps are in the future
    /// and new entries continue from them. The floor then follows `settled`; otherwise those
    /// timestamps could not be closed until real time had caught up.
    func floorTime(_ now: WallTime, _ settled: HybridTimestamp) -> HybridTimestamp {
        let ahead = peerTracker.clocks.aheadMilliseconds(now: now, tick: tick)
        let behind = ahead < 0 ? ahead.magnitude : 0
        return max(HybridTimestamp(now.subtracting(milliseconds: behind)), settled)
    }
}

extension PartitionReplica {
    /// Passes the support between the nodes of this partition's members to Raft.
    mutating func take(_ support: NodeSupport, _ now: MonotonicTime, isUnfit: Bool) {
        guard raft.settings.usesStoreLiveness else { return }
        var view = SupportView(given: [], received: [])
        for member in raft.configuration.members where member != raft.id {
            if let given = support.given.first(where: { $0.to == member.node }) {
                view.given.append(SupportView.Given(to: member, epoch: given.epoch))
            }
            guard !isUnfit, let received = support.received.first(where: { $0.by == member.node }),
                received.endsNanoseconds > now
            else { continue }
            // The current tick does not count, because the next one may arrive at any time.
            let ticks =
                received.endsNanoseconds.nanoseconds(since: now) / TickCounter.tickNanoseconds
            guard ticks > 0 else { continue }
            view.received.append(
                SupportView.Received(by: member, epoch: received.epoch, remainingTicks: ticks)
            )
        }
        raft.support(view)
        supportGiven = view.given
    }

    /// Discards all received support until the next update. Until then, the replica neither
    /// campaigns nor remains leader.
    mutating func loseSupport() {
        guard raft.settings.usesStoreLiveness else { return }
        raft.support(SupportView(given: supportGiven, received: []))
    }
}
