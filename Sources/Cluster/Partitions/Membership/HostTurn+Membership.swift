import Homeserver
package import KeyValue
import MessageLog
package import Primitives
import Raft

extension HostTurn {
    // MARK: Replicas of this node that are not there yet

    /// Asks the partition's leader to take a new replica in. Whatever this node has of the partition is
    /// left alone until the leader calls for it: then a majority is known to do without.
    package mutating func expect(_ replica: ReplicaID, of partition: PartitionID) {
        membership.awaited[partition] = Membership.Awaited(replica: replica)
    }

    /// Whom to ask where no rows of this node say who there is.
    package mutating func setPeers(_ peers: [NodeID]) { membership.peers = peers }

    /// Takes in a replica that was called for. Its first rows go to the disk with the next batch, behind
    /// what a predecessor may still have on its way there.
    package mutating func begin(_ replica: PartitionReplica, rows: WriteBatch) {
        let mark = replica.raft.reader.log.markEntry
        membership.awaited[replica.id] = nil
        // Whoever called for it follows no other.
        watch.gone.removeAll { $0.partition == replica.id }
        membership.beginnings.append(
            Membership.Beginning(partition: replica.id, rows: rows, mark: mark)
        )
        returnToService(replica.id)
        add(replica)
    }

    mutating func storeBeginnings(_ log: inout LogBatch) {
        guard !membership.beginnings.isEmpty else { return }
        for beginning in membership.beginnings {
            log.rows.append(beginning.rows)
            if let mark = beginning.mark {
                log.marks.append(mark)
            } else {
                membership.mending.append((log.id, beginning.partition))
            }
        }
        log.mustSync = true
        membership.beginnings = []
    }

    /// A message for a replica that is not here: perhaps one that a leader has taken in.
    mutating func call(
        _ partition: PartitionID,
        _ message: Message,
        _ output: inout HostOutput
    ) {
        guard var awaited = membership.awaited[partition],
            message.to.node == awaited.replica.node
        else { return }
        if message.to.life > awaited.replica.life {
            // Others know a later one, which is lost as well: an ID is never used again.
            awaited = Membership.Awaited(
                replica: .next(after: message.to, seconds: membership.seconds)
            )
        } else if message.to == awaited.replica, message.isFromLeader, !awaited.isCalled {
            awaited.isCalled = true
            output.called.append(Newcomers.Replica(partition, awaited.replica))
        }
        membership.awaited[partition] = awaited
    }

    private mutating func announce(_ output: inout HostOutput) {
        let waiting = membership.awaited.sorted { $0.key < $1.key }
        guard let own = waiting.first?.value.replica.node else { return }
        let newcomers = Newcomers(waiting.map { Newcomers.Replica($0.key, $0.value.replica) })
        var known = (membership.roster ?? []).map(\.id) + membership.peers
        // Without the control plane, whoever holds the other partitions may lead it since.
        for id in partitions {
            known += with(id) { $0.raft.configuration.members.map(\.node) } ?? []
        }
        for peer in Set(known).sorted() where peer != own {
            output.peerMessages.append((peer, .newcomers(newcomers)))
        }
    }

    /// This node's replica of a partition cannot be trusted any more, and others have one: another takes
    /// its place.
    mutating func replace(_ replica: PartitionReplica, because error: any Error) {
        let last = (error as? SupersededReplica)?.by ?? replica.raft.id
        // Where the control plane goes as well, nothing else says whom to ask.
        let others = replica.raft.configuration.members.map(\.node).filter { $0 != last.node }
        membership.peers = Set(membership.peers).union(others).sorted()
        expect(.next(after: last, seconds: membership.seconds), of: replica.id)
    }

    // MARK: Who leads

    /// Has a node lead all that it votes on, wherever that is led now: leaders hear of the wish, and hand over
    /// to whoever has caught up.
    package mutating func transferLeads(to node: NodeID) {
        for id in partitions {
            with(id) { replica in
                let heir = replica.raft.configuration.voters.first { $0.node == node }
                guard let heir, replica.raft.leader != heir else { return }
                replica.raft.transferLeadership(to: heir)
            }
            touch(id)
        }
    }

    // MARK: Replicas of others

    /// Whom this node sends pulses to has to hear them: one that cannot be called is of no use to anybody,
    /// however much it says.
    mutating func heard(_ node: NodeID) {
        guard watch.sent == nil || !watch.nodes.contains(node) else { return }
        membership.heard[node] = tick
    }

    /// The sender was there when the pulse left here that it names.
    mutating func heard(_ pulse: Pulse) {
        guard let left = watch.tick(ofSent: pulse.heard) else { return heard(pulse.from) }
        membership.heard[pulse.from] = max(membership.heard[pulse.from] ?? 0, left)
    }

    /// Other nodes ask for replicas to be taken in. Only leaders remember it: they are told again.
    mutating func take(_ newcomers: Newcomers) {
        if let node = newcomers.replicas.first?.id.node {
            membership.heard[node] = tick
            membership.asking[node] = newcomers.replicas
            watch.ended.remove(node)
        }
        for replica in newcomers.replicas where isReady(replica.partition) {
            // Without a replica it has no pulses.
            membership.heard[replica.id.node] = tick
            membership.newcomers[replica.partition, default: [:]][replica.id.node] = replica.id
        }
    }

    /// Once in a while, each partition that is led here comes a step closer to the members that it
    /// should have. A node by itself finds nothing to do.
    mutating func tendMembers(_ moment: Moment, _ output: inout HostOutput) throws {
        guard tick.isMultiple(of: settings.memberTicks) else { return }
        if membership.roster == nil, let found = try with(.control, { try $0.roster() }) {
            (membership.roster, membership.removed) = found
        }
        announce(&output)
        guard let roster = membership.roster, !roster.isEmpty else { return }
        if !isReady(.control) {
            membership.judgesSince = nil
        } else if membership.judgesSince == nil {
            membership.judgesSince = tick
        }
        // Rows from before somebody joined would have them taken out of partitions that know of them already.
        let isCurrent = try isServing(.control)
        for id in partitions {
            try fetchCopies(id, &output)
            guard isCurrent else { continue }
            // The control plane comes first: the others follow it.
            let pattern = with(.control) { $0.raft.configuration.voters.map(\.node) }
            guard let pattern else { continue }
            let departing =
                try id == .control && isReady(id) ? departingNodes(beside: roster) : []
            let settled = membership.settled[id]
            let view = membership
            let committed = with(id) { [settings, tick] replica -> LogIndex? in
                let isByItself = replica.isAlone && roster.map(\.id) == [replica.raft.id.node]
                guard replica.isReady, !isByItself else { return nil }
                if let settled {
                    let newcomers = view.newcomers[id] ?? [:]
                    let aim = id == .control ? nil : pattern
                    let unknown = replica.raft.configuration.members.map(\.node).filter { node in
                        !view.removed.contains(node) && !roster.contains { $0.id == node }
                    }
                    let staying = departing + unknown
                    replica.tendMembers(roster, aim, staying, settled, newcomers, moment) {
                        view.presence(of: $0, tick, settings)
                    }
                }
                return replica.raft.commitIndex
            }
            membership.settled[id] = committed ?? nil
            if membership.settled[id] == nil { membership.newcomers[id] = nil }
        }
    }

    /// Nodes that belong to the cluster no more and hold partitions beside the control plane still, in order. Any
    /// may, as far as a host can tell that waits for partitions itself or is behind with one.
    private mutating func departingNodes(
        beside roster: [Membership.RosterNode]
    ) throws -> [NodeID] {
        var nodes: Set<NodeID> = []
        let knowsAll =
            try membership.awaited.isEmpty && partitions.allSatisfy { try isServing($0) }
        for id in partitions where id != .control || !knowsAll {
            // Who leads is heard before the record that names it a member.
            let known = with(id) { [$0.raft.leader] + $0.raft.configuration.members } ?? []
            nodes.formUnion(known.filter { $0 != .none }.map(\.node))
        }
        return nodes.subtracting(roster.map(\.id)).sorted()
    }
}

extension ReplicaID {
    /// The next of a node, which nobody has heard of. A disk that is of the past does not know all the IDs
    /// that it had. The time does; and where that was set back, the leader does.
    package static func next(after last: ReplicaID, seconds: UInt32) -> ReplicaID {
        #if PLANTED_BUGS
        if PlantedBug.replicaIDReused.isActive { return last }
        #endif
        return ReplicaID(of: last.node, life: max(seconds, last.life + 1))
    }
}

extension Message {
    /// Whether only a leader sends it.
    fileprivate var isFromLeader: Bool {
        switch kind {
        case .append, .heartbeat, .snapshot: true
        default: false
        }
    }
}

/// Others know a later replica of this node: what is stored here is of the past.
struct SupersededReplica: Error {
    var by: ReplicaID
}

extension PartitionReplica {
    /// Hands a message to consensus.
    mutating func step(_ message: Message) throws {
        let own = raft.id
        if message.to != own, message.to.node == own.node, message.to.life > own.life {
            throw SupersededReplica(by: message.to)
        }
        try raft.step(message)
    }

    /// Whether another one can take its place: others hold the partition, and one of them can lead.
    func isReplaceable(after error: any Error) -> Bool {
        !isAlone && (error is SupersededReplica || raft.configuration.allVoters != [raft.id])
    }

    /// Nobody else has a replica.
    var isAlone: Bool { applied >= membersKnownFrom && raft.configuration.members == [raft.id] }

    /// Of the control plane: all nodes that belong to the cluster, in order, and those that did. Who has no row is
    /// there since the founding.
    func roster() throws -> (nodes: [Membership.RosterNode], removed: Set<NodeID>) {
        let rows = try decider.rows.nodes()
        let founders = Set(raft.configuration.members.map(\.node)).subtracting(rows.map { $0.id })
        let joined = rows.filter { !$0.row.standing.isGone }.map {
            Membership.RosterNode(id: $0.id, isDraining: $0.row.standing == .draining)
        }
        let removed = rows.filter { $0.row.standing.isGone }.map { $0.id }
        return (
            (founders.map { Membership.RosterNode(id: $0) } + joined).sorted { $0.id < $1.id },
            Set(removed)
        )
    }

    /// Takes the next step towards the members that this partition should have, if there is one.
    ///
    /// - Parameters:
    ///   - pattern: The nodes whose replicas are to vote; nil: this partition chooses.
    ///   - departing: Nodes beside the roster that learn on.
    ///   - settled: Committed a while ago.
    ///   - newcomers: Replicas that ask to be taken in, by node.
    fileprivate mutating func tendMembers(
        _ roster: [Membership.RosterNode],
        _ pattern: [NodeID]?,
        _ departing: [NodeID],
        _ settled: LogIndex,
        _ newcomers: [NodeID: ReplicaID],
        _ moment: Moment,
        _ presence: (NodeID) -> PlacedNode.Presence
    ) {
        let status = raft.status()
        guard status.transferee == .none else { return }
        let members = status.configuration.members
        let nodes = roster.compactMap { node -> PlacedNode? in
            // IDs only grow, and the youngest stays a member until the next has come: so none is used
            // twice.
            let youngest = members.filter { $0.node == node.id }.max()
            let newcomer = newcomers[node.id].flatMap { $0 > youngest ?? ReplicaID.none ? $0 : nil }
            return (newcomer ?? youngest).map {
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
                .map(\.id),
            departing: departing,
            leavers: members.filter { member in
                !roster.contains { $0.id == member.node } && presence(member.node) == .present
            }
        )
        // What the core refuses now is asked of it again.
        switch placement.next(towards: pattern ?? placement.chosenVoters()) {
        case .change(let change)?: propose(change, moment)
        case .handOver(let heir)?: raft.transferLeadership(to: heir)
        case nil: break
        }
    }

    /// A change of members follows a record with a clock of its own. Time was closed on the word of the
    /// members before it, and those who elect the next leader may know nothing of that: but they have this
    /// record, and whoever they elect goes on behind its clock.
    private mutating func propose(_ change: ConfigurationChange, _ moment: Moment) {
        let stamp = clock.next(now: moment.wallTime)
        let payload = EntryEnvelope.encode(
            retention: .passing,
            clock: stamp,
            body: EntryBody.encode([])
        )
        guard let assigned = try? raft.propose(change, behind: payload) else { return }
        madeHere[assigned.first] = (assigned.term, [], stamp)
    }
}
