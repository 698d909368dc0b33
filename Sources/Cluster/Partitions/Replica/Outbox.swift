import Homeserver
package import Primitives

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
    /// A message in flight.
    struct OutgoingMessage: Sendable {
        var sequence: UInt64
        var fact: [UInt8]
        /// The sequence number of the preceding message, or `nil` if all earlier messages are
        /// acknowledged and their rows deleted.
        var after: UInt64?
    }

    /// The number and the total size of queued messages.
    private struct Usage: Sendable {
        var count = 0
        var bytes = 0

        func reaches(_ limit: Usage) -> Bool { count >= limit.count || bytes >= limit.bytes }
    }

    /// The messages that one target has yet to apply. It must be mutated in place to avoid copying
    /// every message.
    private struct Queue: Sendable {
        /// The messages not known to be applied by the target, in order.
        private var messages: [(sequence: UInt64, fact: [UInt8], account: ByteString?)] = []
        /// The number of messages, from the first, that are in flight.
        private(set) var inFlight = 0
        /// The last sequence number that the target has applied since this replica became leader.
        private(set) var applied: UInt64?
        /// The sequence number up to which the acknowledgement is recorded in this partition.
        var acknowledged: UInt64 = 0
        /// The last message that contains a copy of room state, as an invitation does.
        private var lastWithRoomState: UInt64 = 0
        /// The usage of each account. The key is nil for the messages of the server itself and of
        /// earlier leaders.
        private(set) var usage: [ByteString?: Usage] = [:]
        /// The tick at which the target last applied a message or the queue was last empty.
        private(set) var progressTick: UInt64 = 0

        var waiting: Int { messages.count - inFlight }
        var isEmpty: Bool { messages.isEmpty }
        var last: UInt64? { messages.last?.sequence }

        mutating func add(
            _ sequence: UInt64,
            _ fact: [UInt8],
            of account: ByteString?,
            tick: UInt64
        ) {
            if isEmpty { progressTick = tick }
            messages.append((sequence, fact, account))
            usage[account, default: Usage()].count += 1
            usage[account]?.bytes += fact.count
            guard fact.first == MembershipChanged.kind else { return }
            var reader = ByteReader(fact)
            if case .membershipChanged(let change)? = try? Fact(from: &reader),
                !change.strippedState.isEmpty
            {
                lastWithRoomState = sequence
            }
        }

        /// Returns the sequence number at which the next acknowledgement is due. A copy of room
        /// state does not wait for a full batch, because a redaction would not reach its row.
        func nextAcknowledgement(batchSize: UInt64) -> UInt64 {
            let full = acknowledged + batchSize
            return lastWithRoomState > acknowledged ? min(lastWithRoomState, full) : full
        }

        mutating func dispatch(atMost most: Int) -> [OutgoingMessage] {
            let end = min(messages.count, most)
            guard inFlight < end else { return [] }
            defer { inFlight = end }
            return (inFlight..<end).map { position in
                OutgoingMessage(
                    sequence: messages[position].sequence,
                    fact: messages[position].fact,
                    after: position == 0 ? applied : messages[position - 1].sequence
                )
            }
        }

        mutating func requeue(_ sequence: UInt64) -> Bool {
            let isInFlight = messages[..<inFlight].contains { $0.sequence == sequence }
            if isInFlight { inFlight = 0 }
            return isInFlight
        }

        mutating func markApplied(upTo sequence: UInt64, tick: UInt64) {
            let count = messages.prefix { $0.sequence <= sequence }.count
            for (_, fact, account) in messages[..<count] {
                usage[account]?.count -= 1
                usage[account]?.bytes -= fact.count
                if usage[account]?.count == 0 { usage[account] = nil }
            }
            progressTick = tick
            messages.removeFirst(count)
            inFlight = max(0, inFlight - count)
            applied = max(applied ?? 0, sequence)
        }
    }

    private var queues: [PartitionID: Queue] = [:]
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
    private var ticks: UInt64 = 0

    /// Queues a message for a command of `account`, which is nil if it is unknown.
    mutating func add(_ slot: OutboxSlot, _ fact: [UInt8], of account: ByteString?) {
        queues[slot.target, default: Queue()].add(slot.sequence, fact, of: account, tick: ticks)
        waiting.insert(slot.target)
    }

    /// Whether any command could be rejected because of a queue.
    var hasClosedTargets: Bool { !full.isEmpty || !exhausted.isEmpty }

    /// Returns the targets for which the commands of an account must queue no message.
    func closedTargets(for account: ByteString?) -> Set<PartitionID> {
        let candidates = account.flatMap { exhausted[$0] } ?? []
        return full.union(candidates.filter { queues[$0]?.usage[account]?.reaches(share) == true })
    }

    /// The last message for each target that has not applied all of its messages.
    var lastPendingSlots: Set<OutboxSlot> {
        var slots: Set<OutboxSlot> = []
        for (target, queue) in queues {
            if let last = queue.last { slots.insert(OutboxSlot(target: target, sequence: last)) }
        }
        return slots
    }

    /// The targets that have messages ready to send, in sorted order.
    var due: [PartitionID] { waiting.isEmpty ? [] : waiting.subtracting(backingOff).sorted() }

    /// Returns the limit on in-flight messages to one target: `most`, or an equal share of `inAll`
    /// if that is smaller, but at least one. Stalled targets take no share.
    func inFlightLimit(_ most: Int, inAll: Int) -> Int {
        let targets = queues.values.reduce(0) { $1.isEmpty ? $0 : $0 + 1 }
        return min(most, max(1, inAll / max(1, targets - stalled.count)))
    }

    /// Returns the messages to send so that up to `most` are in flight, or one to a stalled target.
    mutating func dispatch(to target: PartitionID, atMost most: Int) -> [OutgoingMessage] {
        let limit = stalled.contains(target) ? 1 : most
        let outgoing = queues[target]?.dispatch(atMost: limit) ?? []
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
                total.count += account == nil ? used.count : min(used.count, share.count)
                total.bytes += account == nil ? used.bytes : min(used.bytes, share.bytes)
            }
            guard ticks - queue.progressTick >= settings.outboxStalledTicks else { continue }
            stalled.insert(target)
            if total.count >= settings.outboxMessagesMax || total.bytes >= settings.outboxBytesMax {
                full.insert(target)
            }
        }
    }
}
