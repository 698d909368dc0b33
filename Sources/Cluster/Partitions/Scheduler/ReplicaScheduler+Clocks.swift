import KeyValue
import MessageLog
package import Primitives
import Raft

/// A report that another node's timestamp was rejected, together with the message that carried it.
package struct RefusedClock: Hashable, Sendable {
    package var partition: PartitionID
    package var replica: ReplicaID
    /// The amount by which the timestamp is ahead of this node's time.
    package var aheadMilliseconds: UInt64
}

/// The reference time against which timestamps from other nodes are validated.
struct KnownTime: Sendable {
    /// The highest time that this node has observed. If the clocks of all nodes are set back, they
    /// continue above their existing timestamps and need not wait for real time to catch up.
    private var furthest: WallTime
    /// A clock at or after those of all local partitions. A timestamp accepted for one partition is
    /// therefore accepted for the others.
    private var clock: HybridClock

    /// - Parameter floor: The stored clock floor. Time may have advanced past it until the next
    ///   write was due.
    init(floor: HybridTimestamp) {
        let isStored = floor > .zero
        furthest =
            isStored
            ? floor.wallTime.adding(milliseconds: ClockFloorTracker.intervalMilliseconds) : .zero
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

extension ReplicaScheduler {
    /// Replaces the local time with the majority's time if the two are far apart. A node that is
    /// behind would reject all messages from its peers, and a node that is ahead would write
    /// timestamps that no peer accepts.
    mutating func correctTime(_ reading: inout ClockReading) {
        let machine = reading.machineTime
        let off = peerTracker.clocks.offMilliseconds(now: machine, tick: tick)
        reading.tick = tick
        reading.wallTime = WallTime(
            milliseconds: UInt64(clamping: Int64(clamping: machine.milliseconds) + off)
        )
        // Delayed heartbeats make the local clock appear ahead, which must not cause it to reject
        // its peers' timestamps.
        knownTime.pass(max(machine, reading.wallTime))
    }

    /// Returns whether a timestamp from another node may be adopted. If not, the sender is reported
    /// in `output` and the caller must ignore the message.
    func admits(
        _ clock: HybridTimestamp,
        of replica: ReplicaID,
        _ partition: PartitionID,
        _ reading: ClockReading,
        _ output: inout SchedulerOutput
    ) -> Bool {
        guard !knownTime.admits(clock), !isTimely(replica.node, reading) else { return true }
        let ahead = clock.wallTime.milliseconds(since: reading.wallTime)
        output.refusedClocks.append(
            RefusedClock(partition: partition, replica: replica, aheadMilliseconds: ahead)
        )
        return false
    }

    /// Returns whether a node's wall clock appears correct. If it does and its timestamps are
    /// ahead, they stem from entries written while the clocks of all nodes were ahead. This node
    /// may have been down then, or may have lost that state.
    func isTimely(_ node: NodeID, _ reading: ClockReading) -> Bool {
        peerTracker.clocks.agrees(node, now: reading.wallTime, tick: tick)
    }

    /// Ensures that future entries of `target` are timestamped after all entries of `source`. All
    /// information that flows between partitions passes through here first, so that a cut of all
    /// logs at one timestamp contains no effect without its cause.
    mutating func carryClock(from source: PartitionID, to target: PartitionID) {
        guard let clock = with(source, { $0.clock.last }) else { return }
        with(target) { $0.clock.observe(clock) }
    }

    /// Advances every partition's clock past that of the key partition, whose rows the decisions of
    /// all partitions read.
    mutating func carryClockOfKeys() {
        guard let clock = with(.keys, { $0.clock.last }) else { return }
        for id in partitions where id != .keys { with(id) { $0.clock.observe(clock) } }
    }
}

extension PartitionReplica {
    /// Adopts the timestamps in a message from another node. Returns a rejection if a timestamp is
    /// too far ahead of local time and the sender's clock is not trusted; the caller must then
    /// ignore the message.
    ///
    /// Committed entries are accepted regardless of their timestamps. They are the partition's
    /// history, and a replica that rejected them could never follow.
    mutating func admit(
        _ message: Message,
        _ known: KnownTime,
        _ reading: ClockReading,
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
                aheadMilliseconds: brought.wallTime.milliseconds(since: reading.wallTime)
            )
        }
        clock.observe(brought)
        return nil
    }

    /// Returns the last timestamp among the entries, which is the highest because timestamps only
    /// increase along a log.
    private static func lastClock(of entries: ArraySlice<Entry>) -> HybridTimestamp? {
        for entry in entries.reversed() where entry.kind == .normal {
            if let clock = EntryEnvelope.clock(of: entry.payload) { return clock }
        }
        return nil
    }
}
