import Homeserver
package import Primitives
import Projections

/// The position of a message in a partition's outbox.
package struct OutboxSlot: Hashable, Sendable {
    package var target: PartitionID
    package var sequence: UInt64
}

/// The origin of a command that was sent by another partition's outbox.
package struct Delivery: Hashable, Sendable {
    package var source: PartitionID
    package var sequence: UInt64
    /// The token under which the source's leader receives the outcome, if that leader is on another
    /// node.
    var token: UInt64?
}

/// The leader's in-memory queue of messages that other partitions have yet to apply.
///
/// Several messages may be in flight to one target. Each names its predecessor, so the target
/// applies them in order regardless of arrival order. Acknowledgements are cumulative. Each target
/// has its own queue, so an unavailable target does not delay the others.
struct Outbox: Sendable {
    private typealias Usage = OutboxQueue.Usage

    /// The factor by which a region's queue for the audit log is larger than other queues. It
    /// receives the entries of all logins during a network cut.
    private static let auditQueueFactor = 20

    private let source: PartitionID
    private let map: PartitionMap
    private var queues: [PartitionID: OutboxQueue] = [:]
    /// The targets that have queued messages that are not in flight.
    private var waiting: Set<PartitionID> = []
    /// The targets that did not accept a message. They are not retried before the next tick.
    private var backingOff: Set<PartitionID> = []
    /// The targets that have applied a message since the last check.
    private var moved: Set<PartitionID> = []
    /// The targets that have applied none of their queued messages for several seconds.
    private var stalled: Set<PartitionID> = []
    /// The stalled targets whose queues have reached a limit.
    private var full: Set<PartitionID> = []
    /// For each account, the targets in whose queues it had used up its share at the last tick.
    private var exhausted: [ByteString: Set<PartitionID>] = [:]
    private var share = Usage()
    private var quota = SchedulerSettings.ToDeviceQuota()
    private var ticks: UInt64 = 0

    init(of source: PartitionID, _ map: PartitionMap) {
        self.source = source
        self.map = map
    }

    /// Queues a message for a command of `account`, which is nil if it is unknown.
    ///
    /// - Returns: Whether the response to the command waits for the message.
    @discardableResult
    mutating func add(
        _ slot: OutboxSlot,
        _ fact: [UInt8],
        of account: ByteString?,
        isInherited: Bool = false
    ) -> Bool {
        let isStalled = stalled.contains(slot.target)
        // A day's device list updates must not close a queue between regions. Nor must the excess
        // of one account, which a new leader cannot recognize among the messages that it inherits.
        let isCounted =
            !map.areDistant(source, slot.target)
            || !(isInherited || fact.first == DeviceListChanged.kind)
        queues[slot.target, default: OutboxQueue()]
            .add(
                slot.sequence,
                fact,
                of: account,
                isCounted: isCounted,
                isStalled: isStalled,
                tick: ticks
            )
        waiting.insert(slot.target)
        switch fact.first {
        // The sender cannot see these effects, so they are not worth a round trip between regions.
        case ToDeviceForwarded.kind, DeviceListChanged.kind, AuditEntryAdded.kind:
            if map.areDistant(source, slot.target) { return false }
        default: break
        }
        queues[slot.target]?.lastAwaited = slot.sequence
        return true
    }

    /// Returns whether `sender` may queue no more to-device messages for `target`.
    func isToDeviceQuotaExhausted(of sender: ByteString, for target: PartitionID) -> Bool {
        var (own, total) = (0, 0)
        for (other, queue) in queues where !map.areDistant(other, target) {
            own += queue.toDeviceUsage[sender]?.bytes ?? 0
            total += queue.toDeviceBytes
        }
        let burst = queues[target]?.toDeviceUsage[sender]?.burstBytes ?? 0
        return own >= (total < quota.partitionBytes ? quota.senderBytes : quota.guaranteedBytes)
            || (burst >= quota.burstBytes && !stalled.contains(target))
    }

    /// Whether any command could be rejected because of a queue.
    var hasClosedTargets: Bool { !full.isEmpty || !exhausted.isEmpty }

    /// Returns whether a command of `account` could be rejected because of a queue.
    func hasClosedTargets(for account: ByteString?) -> Bool {
        !full.isEmpty || account.flatMap { exhausted[$0] } != nil
    }

    /// Returns whether a command of `account` must not queue a message.
    func refuses(_ queued: OutboxQueued, of account: ByteString?) -> Bool {
        let target = PartitionID(queued.target)
        if let account, exhausted[account]?.contains(target) == true,
            queues[target]?.usage[account]?.reaches(share) == true
        {
            return true
        }
        guard full.contains(target) else { return false }
        guard map.areDistant(source, target) else { return true }
        // Whatever other users have queued during a cut, a new device must be able to publish its
        // keys, and a moderator to remove a member.
        var reader = ByteReader(queued.message)
        switch try? Fact(from: &reader) {
        case .deviceListChanged: return false
        case .membershipChanged(let change): return !["leave", "ban"].contains(change.membership)
        default: return true
        }
    }

    /// Returns the last awaited message for each target that has not applied it.
    func lastPendingSlots(includingDistant: Bool) -> Set<OutboxSlot> {
        var slots: Set<OutboxSlot> = []
        for (target, queue) in queues
        where !queue.isEmpty && queue.lastAwaited > queue.applied ?? 0
            && (includingDistant || !map.areDistant(source, target))
        {
            slots.insert(OutboxSlot(target: target, sequence: queue.lastAwaited))
        }
        return slots
    }

    /// Whether no message waits to be sent and no acknowledgement can be due.
    var isIdle: Bool { waiting.isEmpty && moved.isEmpty }

    /// The targets that have messages ready to send, in sorted order.
    var due: [PartitionID] { waiting.isEmpty ? [] : waiting.subtracting(backingOff).sorted() }

    /// Returns the limit on in-flight messages to one target: `most`, or an equal share of `inAll`
    /// if that is smaller, but at least one. Stalled targets take no share.
    func inFlightLimit(_ most: Int, inAll: Int) -> Int {
        let targets = queues.values.reduce(0) { $1.isEmpty ? $0 : $0 + 1 }
        return min(most, max(1, inAll / max(1, targets - stalled.count)))
    }

    /// Returns the messages to send so that up to `most` are in flight, or one to a stalled target.
    mutating func dispatch(
        to target: PartitionID,
        atMost most: Int
    ) -> [OutboxQueue.OutgoingMessage] {
        let limit = stalled.contains(target) ? 0 : most
        let outgoing = queues[target]?.dispatch(slots: limit) ?? []
        note(target)
        return outgoing
    }

    /// Handles a message that the target did not apply, or whose outcome is unknown. An earlier
    /// message may have been lost, so all in-flight messages are resent after a backoff.
    mutating func requeue(_ slot: OutboxSlot) {
        guard queues[slot.target]?.requeue(slot.sequence) == true else { return }
        backingOff.insert(slot.target)
        note(slot.target)
    }

    /// Records that the target has applied a message, and therefore all earlier ones.
    mutating func applied(_ slot: OutboxSlot) {
        queues[slot.target]?.markApplied(upTo: slot.sequence, tick: ticks)
        stalled.remove(slot.target)
        full.remove(slot.target)
        moved.insert(slot.target)
        note(slot.target)
    }

    private mutating func note(_ target: PartitionID) {
        if queues[target]?.waiting ?? 0 > 0 {
            waiting.insert(target)
        } else {
            waiting.remove(target)
        }
    }

    /// Returns the last applied message of each target whose acknowledgement is due, and marks it
    /// as acknowledged. An acknowledgement normally covers at least `count` messages.
    mutating func takeAcknowledgements(of count: UInt64) -> [OutboxSlot] {
        guard !moved.isEmpty else { return [] }
        defer { moved.removeAll(keepingCapacity: true) }
        return moved.sorted().compactMap { target in
            guard let queue = queues[target], let applied = queue.applied,
                applied >= queue.nextAcknowledgement(batchSize: count)
            else { return nil }
            queues[target]!.acknowledged = applied
            return OutboxSlot(target: target, sequence: applied)
        }
    }

    /// Allows targets that did not accept a message to be retried, and applies the limits.
    mutating func tick(_ settings: SchedulerSettings) {
        ticks += 1
        backingOff.removeAll(keepingCapacity: true)
        exhausted = [:]
        quota = settings.toDeviceQuota
        share = Usage(
            count: settings.outboxMessagesPerAccountMax,
            bytes: settings.outboxBytesPerAccountMax
        )
        for (target, queue) in queues where !queue.isEmpty {
            var total = Usage()
            for (account, used) in queue.usage {
                if let account, used.reaches(share) {
                    exhausted[account, default: []].insert(target)
                }
            }
            for (account, used) in queue.counted {
                total.count += account == nil ? used.count : min(used.count, share.count)
                total.bytes += account == nil ? used.bytes : min(used.bytes, share.bytes)
            }
            guard ticks - queue.progressTick >= settings.outboxStalledTicks else { continue }
            stalled.insert(target)
            let factor =
                target == .audit && map.areDistant(source, target) ? Self.auditQueueFactor : 1
            if total.count / factor >= settings.outboxMessagesMax
                || total.bytes / factor >= settings.outboxBytesMax
            {
                full.insert(target)
            }
        }
    }
}
