import Homeserver
import Primitives

/// The messages that one target has yet to apply. It must be mutated in place to avoid copying
/// every message.
struct OutboxQueue: Sendable {
    /// A message in flight.
    struct OutgoingMessage: Sendable {
        var sequence: UInt64
        /// The encoded fact, or nil if it must be read from its row.
        var fact: [UInt8]?
        /// The sequence number of the preceding message, or `nil` if all earlier messages are
        /// acknowledged and their rows deleted.
        var after: UInt64?
    }

    /// The number and the total size of queued messages.
    struct Usage: Sendable {
        var count = 0
        var bytes = 0

        func reaches(_ limit: Usage) -> Bool { count >= limit.count || bytes >= limit.bytes }
    }

    /// The to-device messages of one sender, in bytes of quota.
    struct ToDeviceUsage: Sendable {
        var bytes = 0
        /// The part that was queued while the target was applying messages.
        var burstBytes = 0
    }

    private enum Content: Sendable {
        case fact([UInt8], account: ByteString?, isCounted: Bool)
        /// To-device messages stay on disk, because they can accumulate for a day.
        case toDevice(sender: ByteString, bytes: Int, isBurst: Bool)

        /// The part of the in-flight window that the message occupies.
        var weight: Int {
            switch self {
            case .fact(let fact, _, _): OutboxQueue.slotBytes * MessageBundle.messageCount(of: fact)
            case .toDevice(_, let bytes, _): max(bytes, OutboxQueue.slotBytes / 8)
            }
        }
    }

    /// The size of one slot of the in-flight window. Up to eight to-device messages share a slot,
    /// because they are cheap to apply and each round trip is long.
    private static let slotBytes = 32 << 10
    /// The quota that each to-device message uses in addition to its size.
    private static let toDeviceOverheadBytes = 512

    /// The messages not known to be applied by the target, in order. A slice drops its first
    /// elements in constant time.
    private var messages: ArraySlice<(sequence: UInt64, content: Content)> = []
    /// The number of messages, from the first, that are in flight.
    private var inFlight = 0
    /// The last sequence number that the target has applied since this replica became leader.
    private(set) var applied: UInt64?
    /// The sequence number up to which the acknowledgement is recorded in this partition.
    var acknowledged: UInt64 = 0
    /// The last message for which a response waits.
    var lastAwaited: UInt64 = 0
    /// The last message that contains a copy of room state, as an invitation does.
    private var lastWithRoomState: UInt64 = 0
    /// The usage of each account, without to-device messages. The key is nil for the messages of
    /// the server itself and of earlier leaders.
    private(set) var usage: [ByteString?: Usage] = [:]
    /// The part of `usage` that counts towards the limits of the whole queue.
    private(set) var counted: [ByteString?: Usage] = [:]
    private(set) var toDeviceUsage: [ByteString: ToDeviceUsage] = [:]
    /// The sum of `toDeviceUsage`.
    private(set) var toDeviceBytes = 0
    /// The tick at which the target last applied a message or the queue was last empty.
    private(set) var progressTick: UInt64 = 0

    var waiting: Int { messages.count - inFlight }
    var isEmpty: Bool { messages.isEmpty }

    mutating func add(
        _ sequence: UInt64,
        _ fact: [UInt8],
        of account: ByteString?,
        isCounted: Bool,
        isStalled: Bool,
        tick: UInt64
    ) {
        if isEmpty { progressTick = tick }
        var content = Content.fact(fact, account: account, isCounted: isCounted)
        if let sender = ToDeviceForwarded.sender(of: fact) {
            content = .toDevice(
                sender: sender,
                bytes: fact.count + Self.toDeviceOverheadBytes,
                isBurst: account != nil && !isStalled
            )
            #if PLANTED_BUGS
            if PlantedBug.toDeviceQueueNotLoaded.isActive, account == nil { return }
            #endif
        }
        messages.append((sequence, content))
        count(content, times: 1)
        guard fact.first == MembershipChanged.kind else { return }
        var reader = ByteReader(fact)
        if case .membershipChanged(let change)? = try? Fact(from: &reader),
            !change.strippedState.isEmpty
        {
            lastWithRoomState = sequence
        }
    }

    /// Adds a message to the usage, or subtracts it if `sign` is -1.
    private mutating func count(_ content: Content, times sign: Int) {
        switch content {
        case .fact(let fact, let account, let isCounted):
            usage[account, default: Usage()].count += sign * MessageBundle.messageCount(of: fact)
            usage[account]?.bytes += sign * fact.count
            if usage[account]?.count == 0 { usage[account] = nil }
            guard isCounted else { return }
            counted[account, default: Usage()].count += sign * MessageBundle.messageCount(of: fact)
            counted[account]?.bytes += sign * fact.count
            if counted[account]?.count == 0 { counted[account] = nil }
        case .toDevice(let sender, let bytes, let isBurst):
            toDeviceBytes += sign * bytes
            toDeviceUsage[sender, default: ToDeviceUsage()].bytes += sign * bytes
            if isBurst { toDeviceUsage[sender]?.burstBytes += sign * bytes }
            if toDeviceUsage[sender]?.bytes == 0 { toDeviceUsage[sender] = nil }
        }
    }

    /// Returns the sequence number at which the next acknowledgement is due. A copy of room
    /// state does not wait for a full batch, because a redaction would not reach its row.
    func nextAcknowledgement(batchSize: UInt64) -> UInt64 {
        let full = acknowledged + batchSize
        return lastWithRoomState > acknowledged ? min(lastWithRoomState, full) : full
    }

    /// Returns the messages to send so that up to `slots` are occupied. The first message is always
    /// sent.
    mutating func dispatch(slots: Int) -> [OutgoingMessage] {
        var outgoing: [OutgoingMessage] = []
        var (weight, previous) = (0, applied)
        for (position, message) in messages.enumerated() {
            weight += message.content.weight
            guard position == 0 || weight <= slots * Self.slotBytes else { break }
            if position >= inFlight {
                var next = OutgoingMessage(sequence: message.sequence, after: previous)
                if case .fact(let fact, _, _) = message.content { next.fact = fact }
                outgoing.append(next)
            }
            previous = message.sequence
        }
        inFlight += outgoing.count
        return outgoing
    }

    mutating func requeue(_ sequence: UInt64) -> Bool {
        let isInFlight = messages.prefix(inFlight).contains { $0.sequence == sequence }
        if isInFlight { inFlight = 0 }
        return isInFlight
    }

    mutating func markApplied(upTo sequence: UInt64, tick: UInt64) {
        while let first = messages.first, first.sequence <= sequence {
            _ = messages.popFirst()
            count(first.content, times: -1)
            inFlight = max(0, inFlight - 1)
        }
        // A slice retains the storage of its dropped elements.
        if messages.startIndex > messages.count { messages = ArraySlice(Array(messages)) }
        progressTick = tick
        applied = max(applied ?? 0, sequence)
    }
}
