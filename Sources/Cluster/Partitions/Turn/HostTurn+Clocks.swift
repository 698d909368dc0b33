import KeyValue
import MessageLog
package import Primitives
import Raft

/// A clock of another node that was not taken over, nor the message that brought it.
package struct RefusedClock: Hashable, Sendable {
    package var partition: PartitionID
    package var replica: ReplicaID
    /// How far it is ahead of this node's time.
    package var aheadMilliseconds: UInt64
}

/// What clocks of other nodes are held against (architecture 2.7).
struct KnownTime: Sendable {
    /// The furthest that this node's time has been. Where the time of all nodes was set back, they
    /// go on above what they had recorded: nobody may have to wait until time has caught up.
    private var furthest: WallTime
    /// At or past the clocks of this host's partitions: what one of them brought is no news for the
    /// next.
    private var clock: HybridClock

    /// - Parameter floor: As it is stored. Time went on behind it until the next one was due.
    init(floor: HybridTimestamp) {
        let isStored = floor > .zero
        furthest =
            isStored ? floor.wallTime.adding(milliseconds: FloorKeeper.everyMilliseconds) : .zero
        clock = HybridClock(last: floor)
    }

    mutating func pass(_ now: WallTime) {
        furthest = max(furthest, now)
    }

    mutating func observe(_ reached: HybridTimestamp) { clock.observe(reached) }

    func admits(_ other: HybridTimestamp) -> Bool {
        clock.admits(other, now: furthest)
    }
}

extension HostTurn {
    /// A node whose time is far off that of most goes by theirs. Behind them it would refuse all they say, and
    /// ahead of them it would record what nobody takes over.
    mutating func tellTime(_ moment: inout Moment) {
        let machine = moment.machineTime
        let off = watch.clocks.offMilliseconds(now: machine, tick: tick)
        moment.tick = tick
        moment.wallTime = WallTime(
            milliseconds: UInt64(clamping: Int64(clamping: machine.milliseconds) + off)
        )
        // Pulses that had to wait make it seem ahead: that must not cost it what the others say.
        knownTime.pass(max(machine, moment.wallTime))
    }

    /// Whether a clock that came with another node's message may be taken over. If not, the turn names
    /// who sent it, and the message must not be heeded.
    func admits(
        _ clock: HybridTimestamp,
        of replica: ReplicaID,
        _ partition: PartitionID,
        _ moment: Moment,
        _ output: inout HostOutput
    ) -> Bool {
        guard !knownTime.admits(clock), !isTimely(replica.node, moment) else { return true }
        let ahead = clock.wallTime.milliseconds(since: moment.wallTime)
        output.refusedClocks.append(
            RefusedClock(partition: partition, replica: replica, aheadMilliseconds: ahead)
        )
        return false
    }

    /// Whether a node's time is right, as far as this one can tell. Then its clocks are ahead because of what was
    /// recorded while the time of all nodes was: this one may have been off, or lost what it knew.
    func isTimely(_ node: NodeID, _ moment: Moment) -> Bool {
        watch.clocks.agrees(node, now: moment.wallTime, tick: tick)
    }

    /// What `target` records from now on comes after all that `source` has recorded. Whatever one
    /// partition learns of another passes here first, so that a cut of all logs at one clock holds
    /// no effect without its cause (architecture 2.7).
    mutating func carryClock(from source: PartitionID, to target: PartitionID) {
        guard let clock = with(source, { $0.clock.last }) else { return }
        with(target) { $0.clock.observe(clock) }
    }

    /// Decisions read the rows of the key partition, whichever partition they are made for.
    mutating func carryClockOfKeys() {
        guard let clock = with(.keys, { $0.clock.last }) else { return }
        for id in partitions where id != .keys { with(id) { $0.clock.observe(clock) } }
    }
}

extension PartitionReplica {
    /// Takes over the clocks that a message of another node brings. When one is too far ahead of
    /// local time, and so is its sender's, it says so, and the message must not be heeded.
    ///
    /// What is committed is taken whatever its clock: it is the partition's history, and whoever
    /// refused it could never follow.
    mutating func admit(
        _ message: Message,
        _ known: KnownTime,
        _ moment: Moment,
        isTimely: Bool
    ) -> RefusedClock? {
        noteLead(message)
        let committed = message.entries.prefix { $0.index <= message.commit }
        if let settled = Self.lastClock(of: committed) { clock.observe(settled) }
        let others = message.entries[committed.endIndex...]
        let brought = max(message.clock, Self.lastClock(of: others) ?? .zero)
        var known = known
        known.observe(clock.last)
        guard isTimely || known.admits(brought) else {
            return RefusedClock(
                partition: id,
                replica: message.from,
                aheadMilliseconds: brought.wallTime.milliseconds(since: moment.wallTime)
            )
        }
        clock.observe(brought)
        return nil
    }

    /// Clocks only grow along a log: the last one says it for all.
    private static func lastClock(of entries: ArraySlice<Entry>) -> HybridTimestamp? {
        for entry in entries.reversed() where entry.kind == .normal {
            if let clock = EntryEnvelope.clock(of: entry.payload) { return clock }
        }
        return nil
    }
}
