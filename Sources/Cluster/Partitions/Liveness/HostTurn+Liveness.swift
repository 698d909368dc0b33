import Homeserver
import KeyValue
import Primitives
import Raft

/// What a host does about the other nodes' being alive. Who is alive, the node's liveness finds out apart
/// from the turn (`NodeLiveness`); the turn tells its replicas, and sends pulses.
extension HostTurn {
    /// Takes over what nodes promised each other.
    ///
    mutating func take(_ support: NodeSupport, now: MonotonicTime) {
        watch.support = support
        let isUnfit = watch.isUnfit
        for id in partitions { with(id) { $0.take(support, now, isUnfit: isUnfit) } }
    }

    /// Takes in what another node says of its replicas.
    mutating func take(_ pulse: Pulse, _ output: inout HostOutput) {
        watch.clocks.note(pulse.from, wallTime: pulse.wallTime, tick: tick)
        watch.lastPulses[pulse.from] = pulse.replicas
        watch.ended.remove(pulse.from)
        watch.spaces[pulse.from] = pulse.space
        noteFreshness(pulse, &output)
        for other in pulse.replicas {
            guard hasReplica(of: other.partition) else {
                if let own = watch.own { watch.note(other, asker: own) }
                continue
            }
            let isTouched = with(other.partition) { $0.hear(other, floor: pulse.floor) }
            if isTouched == true { touch(other.partition) }
            if other.closed.clock > .zero { tellClosed(other.partition, &output) }
        }
    }

    /// Looks after the other nodes, a few times a second: after all that came in, so that a disk that has
    /// answered meanwhile is not taken to hang.
    ///
    /// - Parameters:
    ///   - floor: this node's clock floor, as it is on disk.
    ///   - settled: the last clock of all that is applied here.
    mutating func watchPeers(
        _ floor: HybridTimestamp,
        _ settled: HybridTimestamp,
        _ moment: Moment,
        _ output: inout HostOutput
    ) {
        guard tick >= watch.nextTick else { return }
        watch.nextTick = tick + settings.pulseTicks
        findPeers(&output)
        // A node by itself is right.
        if watch.nodes.isEmpty {
            watch.clocks = PeerClocks()
        } else {
            watch.clocks.voters = with(.control) { $0.raft.configuration.voters.map(\.node) } ?? []
        }
        let off = watch.clocks.judge(now: moment.machineTime, tick: tick)
        if off != 0 || watch.isOffTime { output.aheadMilliseconds = off }
        watch.isOffTime = off != 0
        guard !watch.nodes.isEmpty, watch.support != nil else { return }
        judgeFitness(moment)
        closeTimes(floor, settled, moment, &output)
        sendPulses(floor, moment, &output)
        watch.wantsFloor = true
    }

    private mutating func findPeers(_ output: inout HostOutput) {
        var own: NodeID?
        var nodes: Set<NodeID> = []
        var knowsMembers = false
        var mayBeOld = false
        for id in partitions {
            with(id) { replica in
                own = replica.raft.id.node
                let members = replica.raft.configuration
                knowsMembers = knowsMembers || !members.voters.isEmpty
                // One by itself costs no allocation. Who has left is not: another is there.
                let isAlone =
                    members.voters.count == 1 && members.voters.first == replica.raft.id
                    && members.learners.isEmpty && !members.isJoint
                guard !isAlone else {
                    // After a start its rows may be of a time before others came.
                    mayBeOld = mayBeOld || replica.applied < replica.membersKnownFrom
                    return
                }
                for member in members.members { nodes.insert(member.node) }
            }
        }
        // Who waits for its replicas, or for their first records, needs a disk that works, too.
        if !knowsMembers || mayBeOld { nodes.formUnion(membership.peers) }
        if let own { nodes.remove(own) }
        watch.own = own
        let sorted = nodes.sorted()
        // One by itself says so as well, once it knows that.
        guard sorted != watch.nodes || (own != nil && !watch.hasLooked) else { return }
        watch.hasLooked = true
        watch.nodes = sorted
        output.peerNodes = sorted
    }

    /// Whether the other voters that are heard, and whose time is right, are a majority in every partition. Else this
    /// node may be the only one left that has all records, and then nobody else can win.
    private mutating func isSpare(_ moment: Moment) -> Bool {
        let sound = watch.nodes.filter { watch.isHeard($0) && isTimely($0, moment) }
        return partitions.allSatisfy { id in
            let voters = with(id) { $0.raft.configuration.voters } ?? []
            return voters.isEmpty || 2 * voters.count { sound.contains($0.node) } > voters.count
        }
    }

    /// Gives up leading where this node does the others no good: what it records waits for its disk, or goes by a
    /// time that it only knows from them. Its partitions go to whoever can lead them, or to whoever is elected.
    private mutating func judgeFitness(_ moment: Moment) {
        let wasUnfit = watch.isUnfit
        watch.isUnfit =
            (watch.isOffTime && isSpare(moment)) || diskWaitTicks >= settings.stalledTicks
        guard watch.isUnfit else { return seekRoom() }
        for id in partitions {
            let isTouched = with(id) { [watch] replica -> Bool in
                if !wasUnfit { replica.loseSupport() }
                return replica.handOver(to: watch.hasEnoughRoom)
                    || replica.handOver(to: watch.isHeard)
            }
            if isTouched == true { touch(id) }
        }
    }

    /// What a leader must refuse for want of space, others may have room for. Where nobody has more, it leads on.
    ///
    /// Disks fill alike, and people may wish otherwise: nothing moves twice in a while.
    private mutating func seekRoom() {
        guard space != .enough else { return }
        let leaving = (membership.roster ?? []).filter(\.isDraining).map(\.id)
        for id in partitions {
            let last = watch.movedForSpace[id]
            guard last.map({ tick - $0 >= settings.spaceRestTicks }) ?? true else { continue }
            let isTouched = with(id) { [watch, space] replica in
                replica.handOver { !leaving.contains($0) && watch.hasMoreRoom($0, than: space) }
            }
            guard isTouched == true else { continue }
            watch.movedForSpace[id] = tick
            touch(id)
        }
    }

    private mutating func closeTimes(
        _ floor: HybridTimestamp,
        _ settled: HybridTimestamp,
        _ moment: Moment,
        _ output: inout HostOutput
    ) {
        let time = max(HybridTimestamp(moment.wallTime), settled)
        for id in partitions {
            with(id) { $0.closeTime(floor, upTo: time) }
            tellClosed(id, &output)
        }
    }

    private mutating func tellClosed(_ id: PartitionID, _ output: inout HostOutput) {
        let closed = with(id) { $0.closed.latest.clock } ?? .zero
        guard closed > watch.told[id] ?? .zero else { return }
        watch.told[id] = closed
        output.closed.append((id, closed))
    }

    private mutating func sendPulses(
        _ floor: HybridTimestamp,
        _ moment: Moment,
        _ output: inout HostOutput
    ) {
        var pulses = watch.gone
        pulses.reserveCapacity(pulses.count + partitions.count)
        var own: NodeID?
        for id in partitions {
            with(id) { replica in
                own = replica.raft.id.node
                pulses.append(replica.pulse)
            }
        }
        guard let own else { return }
        let number = numbers.take()
        watch.noteSent(number, tick)
        output.pulse = number
        for node in watch.nodes {
            let pulse = Pulse(
                from: own,
                number: number,
                heard: watch.heard[node] ?? 0,
                wallTime: moment.machineTime,
                floor: floor,
                // Whoever must not lead has room for nobody.
                space: watch.isUnfit ? .critical : space,
                replicas: pulses
            )
            output.peerMessages.append((node, .pulse(pulse)))
        }
    }

    /// The time that a clock floor may name: not ahead of what most nodes take for the time. A floor that
    /// was would go to whoever is elected with this node's vote, long after the time was set right.
    ///
    /// But where the time of all nodes was set back, what they had committed lies ahead of it, and what follows
    /// goes on from there. Floors go along, or nothing of that would be closed until time has caught up.
    func floorTime(_ now: WallTime, _ settled: HybridTimestamp) -> HybridTimestamp {
        let ahead = watch.clocks.aheadMilliseconds(now: now, tick: tick)
        let behind = ahead < 0 ? ahead.magnitude : 0
        return max(HybridTimestamp(now.subtracting(milliseconds: behind)), settled)
    }
}

extension PartitionReplica {
    /// Takes over what the nodes of this partition's members promised each other.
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
            // The tick that has begun does not count: the next may come at any moment.
            let ticks = received.endsNanoseconds.nanoseconds(since: now) / TickPace.tickNanoseconds
            guard ticks > 0 else { continue }
            view.received.append(
                SupportView.Received(by: member, epoch: received.epoch, remainingTicks: ticks)
            )
        }
        raft.support(view)
        supportGiven = view.given
    }

    /// Counts on nobody until it is told anew: it neither campaigns nor stays leader.
    mutating func loseSupport() {
        guard raft.settings.usesStoreLiveness else { return }
        raft.support(SupportView(given: supportGiven, received: []))
    }
}
