import Encryption
package import Homeserver
package import KeyValue
package import MessageLog
package import Primitives
import Raft

/// Adds and replaces this node's replicas, and reconciles the membership of partitions.
extension ReplicaScheduler {
    /// The topology according to the local control partition, up to a second ago.
    package var topology: Topology { membership.topology }

    // MARK: Local replicas that do not exist yet

    /// Asks the partition's leader to add a new replica. This node's existing data for the
    /// partition is untouched until the leader contacts the new replica, which proves that a
    /// majority does not need that data.
    package mutating func expect(_ replica: ReplicaID, of partition: PartitionID) {
        membership.awaited[partition] = Membership.Awaited(replica: replica)
    }

    /// Sets the peers to contact when the state store does not list the nodes.
    package mutating func setPeers(_ peers: [NodeID]) { membership.peers = peers }

    /// Adds a replica that its leader has contacted. Its initial rows are written with the next
    /// batch, after any writes of its predecessor that are still in flight.
    package mutating func begin(_ replica: PartitionReplica, rows: WriteBatch) {
        let watermark = replica.raft.reader.log.watermarkEntry
        membership.awaited[replica.id] = nil
        // The leader that contacted the new replica does not follow the old one.
        peerTracker.gone.removeAll { $0.partition == replica.id }
        membership.pendingWrites.append(
            Membership.PendingWrite(partition: replica.id, rows: rows, watermark: watermark)
        )
        returnToService(replica.id)
        add(replica)
    }

    mutating func storePendingWrites(_ log: inout LogBatch) {
        guard !membership.pendingWrites.isEmpty else { return }
        for write in membership.pendingWrites {
            log.rows.append(write.rows)
            if let watermark = write.watermark {
                log.watermarks.append(watermark)
            } else {
                membership.unsyncedRepairs.append((log.id, write.partition))
            }
        }
        log.mustSync = true
        membership.pendingWrites = []
    }

    /// Handles a message for a replica that does not exist here. The message may show that a leader
    /// has added an awaited replica.
    mutating func handleUnroutedMessage(
        _ partition: PartitionID,
        _ message: Message,
        _ output: inout SchedulerOutput
    ) {
        guard var awaited = membership.awaited[partition],
            message.to.node == awaited.replica.node
        else { return }
        if message.to.generation > awaited.replica.generation {
            // Peers know a later replica, which is also lost. Replica IDs are never reused.
            awaited = Membership.Awaited(
                replica: .next(after: message.to, seconds: membership.seconds)
            )
        } else if message.to == awaited.replica, message.isFromLeader, !awaited.isAdmitted {
            awaited.isAdmitted = true
            output.admitted.append(AddReplicaRequest.Replica(partition, awaited.replica))
        }
        membership.awaited[partition] = awaited
    }

    private mutating func announce(_ output: inout SchedulerOutput) {
        let waiting = membership.awaited.sorted { $0.key < $1.key }
        guard let own = waiting.first?.value.replica.node else { return }
        let joiningReplicas = AddReplicaRequest(
            waiting.map { AddReplicaRequest.Replica($0.key, $0.value.replica) }
        )
        var known = (membership.clusterMembers ?? []).map(\.id) + membership.peers
        // This node may lack the control partition, and any holder of the other partitions may have
        // become its leader.
        for id in partitions {
            known += with(id) { $0.raft.configuration.members.map(\.node) } ?? []
        }
        for peer in Set(known).sorted() where peer != own {
            output.peerMessages.append((peer, .addReplicas(joiningReplicas)))
        }
    }

    /// Requests a replacement for a local replica that can no longer be trusted. Other nodes must
    /// hold the partition.
    mutating func replace(_ replica: PartitionReplica, because error: any Error) {
        let last = (error as? SupersededReplica)?.by ?? replica.raft.id
        // If the control partition is lost too, these members are the only known peers.
        let others = replica.raft.configuration.members.map(\.node).filter { $0 != last.node }
        membership.peers = Set(membership.peers).union(others).sorted()
        let successor = ReplicaID.next(after: last, seconds: membership.seconds)
        expect(successor, of: replica.id)
        #if PLANTED_BUGS
        if PlantedBug.discardNotStored.isActive { return }
        #endif
        // Only peers can reveal these losses, so a restart would let the replica vote again. Other
        // errors are not recorded: a bug could raise one on all nodes and discard every replica.
        switch error {
        case is SupersededReplica, is Divergence, StepError.logLost(commit: _, lastIndex: _):
            membership.pendingWrites.append(
                Membership.PendingWrite(
                    partition: replica.id,
                    rows: WriteBatch(),
                    watermark: .successor(successor, replica.id)
                )
            )
        default: break
        }
    }

    // MARK: Leadership

    /// Transfers the leadership of every partition in which `node` votes to that node. The request
    /// reaches the current leaders on any node, which transfer once the target has caught up.
    package mutating func transferLeaderships(to node: NodeID) {
        for id in partitions {
            with(id) { replica in
                let successor = replica.raft.configuration.voters.first { $0.node == node }
                guard let successor, replica.raft.leader != successor else { return }
                replica.raft.transferLeadership(to: successor)
            }
            touch(id)
        }
    }

    /// Begins to make this node the only voter of a cluster of two nodes. The request expires, so
    /// the caller repeats it until the other node has no votes.
    package mutating func becomeOnlyVoter() {
        guard let own = with(.control, { $0.raft.id.node }) else { return }
        membership.onlyVoterUntilTick = tick + 2 * settings.memberTicks
        transferLeaderships(to: own)
    }

    // MARK: Replicas on other nodes

    /// Records contact with a node, unless this node sends it heartbeats. Such a node must prove
    /// that it receives them, because a node that can send but not receive is unusable.
    mutating func noteContact(_ node: NodeID) {
        guard peerTracker.sent == nil || !peerTracker.nodes.contains(node) else { return }
        membership.lastContact[node] = tick
    }

    /// Records that the sender was reachable at the send time of the heartbeat that it echoes.
    mutating func noteContact(_ heartbeat: CoalescedHeartbeat) {
        guard let left = peerTracker.tick(ofSent: heartbeat.lastReceived) else {
            return noteContact(heartbeat.from)
        }
        membership.lastContact[heartbeat.from] = max(
            membership.lastContact[heartbeat.from] ?? 0,
            left
        )
    }

    /// Processes another node's request to add replicas. Only leaders act on it; the node repeats
    /// the request.
    mutating func take(_ joiningReplicas: AddReplicaRequest) {
        if let node = joiningReplicas.replicas.first?.id.node {
            membership.lastContact[node] = tick
            membership.requestedReplicas[node] = joiningReplicas.replicas
            peerTracker.ended.remove(node)
        }
        // A lost replica cannot report that it no longer leads. Its node is live, so a follower
        // that processed one of its last messages late would never campaign.
        for replica in joiningReplicas.replicas {
            let leader = with(replica.partition) { $0.raft.leader } ?? ReplicaID.none
            guard leader.node == replica.id.node, leader < replica.id else { continue }
            with(replica.partition) { $0.raft.leaderResigned() }
            touch(replica.partition)
        }
        for replica in joiningReplicas.replicas where isReady(replica.partition) {
            // A node without a replica sends no heartbeats.
            membership.lastContact[replica.id.node] = tick
            membership.joining[replica.partition, default: [:]][replica.id.node] = replica.id
        }
    }

    /// Periodically moves each partition led here one step towards its intended membership. On a
    /// single node there is nothing to do.
    mutating func reconcileMembers(_ reading: ClockReading, _ output: inout SchedulerOutput) throws
    {
        guard tick.isMultiple(of: settings.memberTicks) else { return }
        if membership.clusterMembers == nil,
            let found = try with(.control, { try $0.clusterMembers() })
        {
            (membership.clusterMembers, membership.removed) = found
            membership.topology =
                try with(.control) { try $0.decider.rows.topology($0.decider.map) } ?? topology
        }
        announce(&output)
        moveLeaders(reading)
        guard let clusterMembers = membership.clusterMembers, !clusterMembers.isEmpty else {
            return
        }
        // A stale control partition could cause a newly joined node to be removed from partitions
        // that already include it.
        let isCurrent = try isServing(.control)
        for id in partitions {
            try requestRepair(id, &output)
            guard isCurrent else { continue }
            // The control partition chooses the voters, and the other partitions of its region
            // follow it.
            let pattern = with(.control) { $0.raft.configuration.voters.map(\.node) }
            guard let pattern else { continue }
            let departing =
                try id == .control && isReady(id) ? departingNodes(beside: clusterMembers) : []
            let settled = membership.settled[id]
            let unprepared = unpreparedLearners(of: id) + impairedReplicas(of: id)
            let view = membership
            let committed = try with(id) { [settings, tick] replica -> LogIndex? in
                let isSingleNode =
                    replica.isAlone && clusterMembers.map(\.id) == [replica.raft.id.node]
                guard replica.isReady, !isSingleNode else { return nil }
                if let settled {
                    let joiningReplicas = view.joining[id] ?? [:]
                    let isOnlyVoter = tick < view.onlyVoterUntilTick && clusterMembers.count == 2
                    let own = isOnlyVoter ? [replica.raft.id.node] : nil
                    let aim = id != .control && view.topology.followsControl(id) ? pattern : own
                    let unknown = replica.raft.configuration.members.map(\.node).filter { node in
                        !view.removed.contains(node) && !clusterMembers.contains { $0.id == node }
                    }
                    let staying = departing + unknown
                    try replica.reconcileMembers(
                        clusterMembers,
                        view.topology,
                        aim,
                        staying,
                        settled,
                        unprepared,
                        view.fileProgress,
                        joiningReplicas,
                        reading
                    ) {
                        view.presence(of: $0, for: id, tick, settings)
                    }
                }
                return replica.raft.commitIndex
            }
            membership.settled[id] = committed ?? nil
            if membership.settled[id] == nil { membership.joining[id] = nil }
        }
    }

    /// Returns, in sorted order, the removed nodes that still hold partitions other than the
    /// control partition. If this node awaits a replica or lags in a partition, it must assume that
    /// any removed node does.
    private mutating func departingNodes(
        beside clusterMembers: [Membership.ClusterMember]
    ) throws -> [NodeID] {
        var nodes: Set<NodeID> = []
        let knowsAll =
            try membership.awaited.isEmpty && partitions.allSatisfy { try isServing($0) }
        for id in partitions where id != .control || !knowsAll {
            // A leader makes contact before the entry that makes it a member arrives.
            let known = with(id) { [$0.raft.leader] + $0.raft.configuration.members } ?? []
            nodes.formUnion(known.filter { $0 != .none }.map(\.node))
        }
        return nodes.subtracting(clusterMembers.map(\.id)).sorted()
    }
}

extension ReplicaID {
    /// Returns a replica ID for the same node that has never been used.
    ///
    /// A rolled-back data directory does not know every ID that the node has had, so the generation
    /// is based on the time. If the clock was also set back, the leader reveals the later ID.
    package static func next(after last: ReplicaID, seconds: UInt32) -> ReplicaID {
        #if PLANTED_BUGS
        if PlantedBug.replicaIDReused.isActive { return last }
        #endif
        return ReplicaID(of: last.node, generation: max(seconds, last.generation + 1))
    }
}

extension WatermarkEntry {
    /// Returns an entry that only records that `replica` has replaced the previous replica.
    package static func successor(_ replica: ReplicaID, _ partition: PartitionID) -> WatermarkEntry
    {
        WatermarkEntry(
            partition: partition,
            hardState: LogHardState(replica: replica),
            lastIndex: .zero,
            chain: .zero
        )
    }
}

extension Message {
    /// Whether only a leader sends this kind of message.
    fileprivate var isFromLeader: Bool {
        switch kind {
        case .append, .heartbeat, .snapshot: true
        default: false
        }
    }
}

/// The error thrown when peers know a later replica of this node, which means that the local data
/// is stale.
struct SupersededReplica: Error {
    var by: ReplicaID
}

extension PartitionReplica {
    /// Passes a message to Raft.
    ///
    /// - Throws: `SupersededReplica` if the message is addressed to a later replica of this node.
    mutating func step(_ message: Message) throws {
        let own = raft.id
        if message.to != own, message.to.node == own.node, message.to.generation > own.generation {
            throw SupersededReplica(by: message.to)
        }
        try raft.step(message)
    }

    /// Receives a message, and drops contradictions of committed entries for two seconds before it
    /// fails. In that time, this node's liveness messages can tell the leader of its rollback.
    mutating func receive(_ message: Message, tick: UInt64, _ output: inout SchedulerOutput) throws
    {
        do {
            try receive(message, &output)
        } catch StepError.contradicted(at: _) where tick < (contradictedSince ?? tick) + 20 {
            contradictedSince = contradictedSince ?? tick
        }
    }

    /// Returns whether this replica can be replaced: other nodes hold the partition, and one of
    /// them can lead.
    func isReplaceable(after error: any Error) -> Bool {
        // A replacement would delete the only copy of the entries that the majority has lost.
        if case StepError.contradicted(at: _) = error { return false }
        return !isAlone && (error is SupersededReplica || raft.configuration.allVoters != [raft.id])
    }

    /// Whether no other node has a replica.
    var isAlone: Bool { applied >= membersKnownFrom && raft.configuration.members == [raft.id] }

    /// Returns the cluster's nodes in sorted order and the removed nodes, from the control
    /// partition. A member without a row has existed since bootstrap.
    func clusterMembers() throws -> (nodes: [Membership.ClusterMember], removed: Set<NodeID>) {
        let rows = try decider.rows.nodes()
        let founders = Set(raft.configuration.members.map(\.node)).subtracting(rows.map { $0.id })
        let joined = rows.filter { !$0.row.state.isRemoved }.map {
            Membership.ClusterMember(id: $0.id, isDraining: $0.row.state == .draining)
        }
        let removed = rows.filter { $0.row.state.isRemoved }.map { $0.id }
        return (
            (founders.map { Membership.ClusterMember(id: $0) } + joined).sorted { $0.id < $1.id },
            Set(removed)
        )
    }

    /// Takes the next step, if any, towards this partition's intended membership.
    ///
    /// - Parameter pattern: The nodes whose replicas should vote, or `nil` if this partition
    ///   chooses them.
    /// - Parameter departing: Nodes outside the roster that remain learners.
    /// - Parameter settled: A recent commit index. A replica that has reached it is considered
    ///   caught up.
    /// - Parameter unprepared: The replicas that must not receive a vote or the leadership.
    /// - Parameter joiningReplicas: The replicas that ask to be added, by node.
    fileprivate mutating func reconcileMembers(
        _ clusterMembers: [Membership.ClusterMember],
        _ topology: Topology,
        _ pattern: [NodeID]?,
        _ departing: [NodeID],
        _ settled: LogIndex,
        _ unprepared: [ReplicaID],
        _ fileProgress: [NodeID: [PartitionID: LogIndex]],
        _ joiningReplicas: [NodeID: ReplicaID],
        _ reading: ClockReading,
        _ presence: (NodeID) -> PlacedNode.Presence
    ) throws {
        let status = raft.status()
        // The plan must not give a vote to a node whose removal is already in the log.
        guard status.transferee == .none, !hasUnappliedNodeChange else { return }
        let members = status.configuration.members
        let nodes = clusterMembers.compactMap { node -> PlacedNode? in
            // IDs only increase, and the newest replica remains a member until its successor is
            // added, so no ID is reused.
            let youngest = members.filter { $0.node == node.id }.max()
            let joiningReplica = joiningReplicas[node.id].flatMap {
                $0 > youngest ?? ReplicaID.none ? $0 : nil
            }
            return (joiningReplica ?? youngest).map {
                PlacedNode(
                    replica: $0,
                    isDraining: node.isDraining,
                    presence: node.id == raft.id.node ? .present : presence(node.id)
                )
            }
        }
        let placement = Placement(
            members: status.configuration,
            leader: raft.id,
            nodes: nodes,
            caughtUp: status.members.filter { $0.state == .replicate && $0.match >= settled }
                .map(\.id).filter { !unprepared.contains($0) },
            departing: departing,
            topology: topology,
            partition: id
        )
        // If Raft rejects the step now, it is retried in the next round.
        switch placement.next(towards: pattern ?? placement.chosenVoters()) {
        case .change(let change)?:
            if try prepareFiles(for: change, placement, fileProgress, tick: reading.tick) {
                propose(change, reading)
            }
        case .transferLeadership(let successor)?: raft.transferLeadership(to: successor)
        case nil: break
        }
    }

    /// Proposes a membership change, preceded by an entry with a fresh timestamp.
    ///
    /// Timestamps were closed using the floors of the previous members, which the voters who elect
    /// the next leader may not know. Those voters do have this entry, so the next leader continues
    /// after its timestamp.
    private mutating func propose(_ change: ConfigurationChange, _ reading: ClockReading) {
        let stamp = clock.next(now: reading.wallTime)
        let payload = EntryEnvelope.encode(clock: stamp, body: EntryBody.encode([]))
        guard let assigned = try? raft.propose(change, behind: payload) else { return }
        locallyProposed[assigned.first] = (assigned.term, [], stamp)
    }
}
