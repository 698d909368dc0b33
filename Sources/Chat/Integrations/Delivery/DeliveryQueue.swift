package import Homeserver
package import MatrixModel
package import Primitives

/// The state machine that decides which pending transaction of an integration is sent next, and
/// which events are set aside. It performs no I/O.
///
/// A failing transaction holds back only its own rooms. It is split or set aside only if it keeps
/// failing after the receiver has accepted another transaction, because no status code reliably
/// separates a bad event from an outage. Attempts are counted in memory, so a new leader starts
/// counting again.
package struct DeliveryQueue: Sendable {
    package typealias Pending = DeliveryCursor.PendingTransaction

    /// The failed attempts of one transaction.
    private struct Attempts {
        let firstStartedAt: MonotonicTime
        var kind = DeliveryFailure.Kind.unavailable
        /// The number of failures. It restarts at `suspectedAt`.
        var count = 0
        var dueAt = MonotonicTime.zero
        /// The time at which the receiver accepted another transaction while this one was failing.
        var suspectedAt: MonotonicTime?
    }

    private static let firstPauseMilliseconds: UInt64 = 250
    private static let pauseMillisecondsMax: UInt64 = 60_000
    private static let retryAfterSecondsMax: UInt16 = 3_600
    /// The time after which other rooms no longer wait for a response.
    private static let slowMilliseconds: UInt64 = 3_000
    private static let suspectFailuresMax = 3
    private static let failuresBeforeOvertaking = 5
    private static let overtakingErrorsMax = 16
    /// The minimum interval between two stored reasons for the same outage.
    private static let reasonMilliseconds: UInt64 = 600_000
    /// The number of pending events beyond which each room can add only one.
    private static let sharedEventsMax = DeliveryCursor.pendingEventsMax / 2
    private static let inFlightMax = 64
    /// The number of transactions in flight beyond which each sender can have only one.
    private static let sharedInFlightMax = 16
    private static let inFlightPerSenderMax = 4
    /// An empty transaction, which is not stored and tests whether the receiver works.
    private static let probe = Pending(id: "probe", events: [])

    /// The cursor, with the changes that are not stored yet.
    package var cursor: DeliveryCursor
    /// The rows that must be stored with the next revision of the cursor.
    package var newlySetAside: [SetAsideEvent] = []
    /// The senders of the pending events.
    package var senders: [DeliveryCursor.PendingEvent: UserID] = [:]
    /// The number of failed attempts since the last success.
    package private(set) var consecutiveFailures = 0
    /// The transaction in flight that the subscriber must decline, because the queue is full.
    package private(set) var overflow: ByteString?
    private let order: DeliveryOrder
    private var attempts: [ByteString: Attempts] = [:]
    /// The start time of each transaction in flight.
    private var inFlight: [ByteString: MonotonicTime] = [:]
    /// The transaction that is sent before any other.
    private var urgent: ByteString?
    private var needsProbe = false
    /// Whether a probe has been requested since the queue became full.
    private var hasProbedFullQueue = false
    /// The senders with pending events who had one fail although the receiver was working.
    private var provenSenders: Set<UserID?> = []
    /// The end of the delay that the receiver has requested.
    private var pausedUntil = MonotonicTime.zero
    private var failedAt = MonotonicTime.zero
    private var reasonStoredAt = MonotonicTime.zero

    package init(_ cursor: DeliveryCursor, _ order: DeliveryOrder) {
        self.cursor = cursor
        self.order = order
    }

    /// Returns the delay in milliseconds after a number of earlier failures.
    static func pause(after failures: Int) -> UInt64 {
        min(firstPauseMilliseconds << min(failures, 16), pauseMillisecondsMax)
    }

    // MARK: Scheduling

    /// Returns whether no transaction is in flight and the receiver has requested no delay.
    func isIdle(at now: MonotonicTime) -> Bool { inFlight.isEmpty && now >= pausedUntil }

    /// Whether the events of more than one sender are failing.
    var failsForSeveralSenders: Bool {
        Set(cursor.pending.filter { $0.failure != nil }.map { sender(of: $0) }).count > 1
    }

    /// Returns the maximum number of events for a new transaction, which is zero if none is needed,
    /// and the rooms that must not be in it.
    package func demand(at now: MonotonicTime) -> (limit: Int, postponed: Set<RoomID>) {
        guard !isFull, maySend(at: now) else { return (0, []) }
        let failing = cursor.pending.filter { $0.failure != nil }
        guard case .sequential(let size) = order else {
            return (1, Set(failing.flatMap(\.events).map(\.roomID)))
        }
        let (due, isOpen) = survey(at: now)
        guard withinShares(due).allSatisfy({ attempts[$0.id] != nil }) else { return (0, []) }
        let free = Self.sharedEventsMax - cursor.pendingEventCount
        // While events are failing, a batch would tie further rooms to the next such event.
        let limit = failing.isEmpty ? max(1, min(size, free)) : 1
        return (limit, Set(isOpen.filter { !$0.value || free <= 0 }.keys))
    }

    /// Returns a transaction that must be sent now. It is in flight until `finish` is called.
    ///
    /// A transaction without events is a probe, which must be sent under an ID of its own.
    package mutating func start(at now: MonotonicTime) -> Pending? {
        guard maySend(at: now), let next = chooseNext(at: now) else { return nil }
        inFlight[next.id] = now
        return next
    }

    /// Returns the next time at which `start` or `demand` can change without a new result.
    package func nextDeadline(after now: MonotonicTime) -> MonotonicTime? {
        (attempts.values.map(\.dueAt) + slowTimes + [pausedUntil]).filter { $0 > now }.min()
    }

    private var isFull: Bool { cursor.pendingEventCount >= DeliveryCursor.pendingEventsMax }

    private var sendsProbes: Bool {
        if case .sequential(let size) = order { size > 1 } else { false }
    }

    private var slowTimes: [MonotonicTime] {
        inFlight.values.map { $0.adding(milliseconds: Self.slowMilliseconds) }
    }

    private func maySend(at now: MonotonicTime) -> Bool {
        now >= pausedUntil && (order == .concurrent || slowTimes.allSatisfy { $0 <= now })
    }

    private func dueTime(_ id: ByteString) -> MonotonicTime { attempts[id]?.dueAt ?? .zero }

    private func sender(of transaction: Pending) -> UserID? {
        transaction.events.first.flatMap { senders[$0] }
    }

    private mutating func chooseNext(at now: MonotonicTime) -> Pending? {
        let due = survey(at: now).due
        let allowed = withinShares(due)
        if let id = exchange(&urgent, with: nil), let next = allowed.first(where: { $0.id == id }) {
            return next
        }
        if isFull, sendsProbes, !exchange(&hasProbedFullQueue, with: true) { needsProbe = true }
        if exchange(&needsProbe, with: false), inFlight[Self.probe.id] == nil { return Self.probe }
        let first = allowed.first { attempts[$0.id] == nil }
        let retries = allowed.filter { attempts[$0.id] != nil }
        let retry = retries.min { dueTime($0.id) < dueTime($1.id) }
        // Only the further failures of a suspected transaction can free a full queue.
        if isFull, let next = retries.first(where: { attempts[$0.id]?.suspectedAt != nil }) {
            return next
        }
        // First attempts and retries take turns, so that neither can starve the other.
        if let next = consecutiveFailures > 0 ? first ?? retry : retry ?? first { return next }
        guard order == .concurrent, isFull, overflow == nil,
            slowTimes.contains(where: { $0 <= now })
        else { return nil }
        // The sender with the most waiting events gives up a place.
        let bySender = Dictionary(grouping: due) { sender(of: $0) }
        let excess = bySender.values.max { $0.count < $1.count }?.last
        overflow = excess?.id
        return excess
    }

    /// Returns the transactions whose senders may have another one in flight.
    private func withinShares(_ transactions: [Pending]) -> [Pending] {
        guard inFlight.count < Self.inFlightMax else { return [] }
        let share = inFlight.count < Self.sharedInFlightMax ? Self.inFlightPerSenderMax : 1
        var busy: [UserID?: Int] = [:]
        for transaction in cursor.pending where inFlight[transaction.id] != nil {
            busy[sender(of: transaction), default: 0] += 1
        }
        return transactions.filter { busy[sender(of: $0), default: 0] < share }
    }

    /// Returns the transactions that are due and that no earlier one holds back. For each room, it
    /// also returns whether a new transaction may overtake the pending ones.
    ///
    /// Only the success of another event shows that repeated failures are not an outage, and an
    /// integration may have a single room. Each later event of the room is therefore tried once,
    /// directly after a failure, when an outage has most likely not ended.
    private func survey(at now: MonotonicTime) -> (due: [Pending], isOpen: [RoomID: Bool]) {
        let hasJustFailed =
            consecutiveFailures > 0
            && now < failedAt.adding(milliseconds: Self.firstPauseMilliseconds)
        var rooms: [RoomID: (count: Int, isOpen: Bool)] = [:]
        let due = cursor.pending.filter { transaction in
            let (tried, isWaiting) = (attempts[transaction.id], inFlight[transaction.id] == nil)
            var isReady = true
            for room in Set(transaction.events.map(\.roomID)) where order != .concurrent {
                let earlier = rooms[room]
                if let earlier, !earlier.isOpen || tried != nil { isReady = false }
                let count = (earlier?.count ?? 0) + 1
                let isOpen =
                    hasJustFailed && isWaiting && earlier?.isOpen != false
                    && mayOvertake(transaction, place: count)
                rooms[room] = (count, isOpen)
            }
            return isReady && isWaiting && dueTime(transaction.id) <= now
        }
        return (due, rooms.mapValues { $0.isOpen })
    }

    /// Returns whether to risk the order of a room, in which the transaction has a place from 1.
    private func mayOvertake(_ transaction: Pending, place: Int) -> Bool {
        guard let tried = attempts[transaction.id], tried.suspectedAt == nil,
            place > 1 || tried.count >= Self.failuresBeforeOvertaking,
            tried.kind == .refused || tried.kind == .error && place < Self.overtakingErrorsMax
        else { return false }
        return !trustsProbe(for: transaction, tried.kind)
    }

    /// Returns whether an accepted probe counts as another transaction. A receiver whose database
    /// is down can accept probes, so after its errors they only split a batch or free a full queue.
    private func trustsProbe(for transaction: Pending, _ kind: DeliveryFailure.Kind) -> Bool {
        guard sendsProbes, kind != .deferred else { return false }
        return kind == .refused || transaction.events.count > 1 || isFull
    }

    // MARK: Results

    /// Records the result of an attempt.
    ///
    /// - Parameter time: The time to store as the start of a failure.
    package mutating func finish(
        _ id: ByteString,
        _ result: DeliveryResult,
        at now: MonotonicTime,
        time: WallTime
    ) {
        guard let startedAt = inFlight.removeValue(forKey: id) else { return }
        if overflow == id { overflow = nil }
        if case .failed(let failure) = result, let seconds = failure.retryAfterSeconds {
            let delay = UInt64(min(seconds, Self.retryAfterSecondsMax)) * 1_000
            pausedUntil = max(pausedUntil, now.adding(milliseconds: delay))
        }
        guard let index = cursor.pending.firstIndex(where: { $0.id == id }) else {
            guard case .accepted = result else { return }
            suspect(before: startedAt, afterProbe: true, now: now)
            return setAsideExcess(at: time)
        }
        switch result {
        case .accepted:
            // If a retry has succeeded, the other failures may have been the same outage.
            if attempts[id] != nil, cursor.pending[index].failure != nil {
                (attempts, provenSenders) = ([:], [])
            }
            (cursor.failure, consecutiveFailures) = (nil, 0)
            remove(at: index)
            if order != .concurrent { suspect(before: startedAt, afterProbe: false, now: now) }
        case .notSent:
            if remove(at: index).failure != nil, cursor.pending.allSatisfy({ $0.failure == nil }) {
                cursor.failure = nil
            }
        case .tooLarge: split(at: index)
        case .failed(let failure):
            (failedAt, consecutiveFailures) = (now, consecutiveFailures + 1)
            let since = cursor.pending[index].failure?.since
            let cause = DeliveryCursor.Failure(since: since ?? time, reason: failure.reason)
            // Further attempts write nothing, unless the reason has changed for some time.
            if since == nil || now >= reasonStoredAt.adding(milliseconds: Self.reasonMilliseconds) {
                cursor.pending[index].failure = cause
                cursor.failure = .init(since: cursor.failure?.since ?? time, reason: cause.reason)
                reasonStoredAt = now
            }
            handle(failure, at: index, startedAt: startedAt, now: now)
        }
    }

    /// Marks the transactions that were failing or hanging when an accepted one was started, and
    /// restarts their backoff.
    private mutating func suspect(before start: MonotonicTime, afterProbe: Bool, now: MonotonicTime)
    {
        var hasUnavailable = false
        for transaction in cursor.pending {
            let id = transaction.id
            guard var tried = attempts[id] ?? inFlight[id].map({ Attempts(firstStartedAt: $0) }),
                tried.suspectedAt == nil, tried.firstStartedAt <= start, tried.kind != .deferred,
                !afterProbe || trustsProbe(for: transaction, tried.kind)
            else { continue }
            if tried.kind == .unavailable {
                // One event can crash the receiver, so only the very next request proves anything.
                if hasUnavailable { continue }
                (hasUnavailable, urgent) = (true, id)
            }
            (tried.suspectedAt, tried.count, tried.dueAt) = (now, 0, now)
            attempts[id] = tried
        }
    }

    /// Sets aside the newest events of a proven sender who holds more than half of a full queue.
    ///
    /// Events that hang leave the queue slowly, so one user could otherwise keep all other events
    /// out. A webhook has too few rooms to fill its queue.
    private mutating func setAsideExcess(at time: WallTime) {
        let bySender = Dictionary(grouping: cursor.pending.flatMap(\.events)) { senders[$0] }
        guard isFull, let heaviest = bySender.first(where: { $1.count > Self.sharedEventsMax }),
            provenSenders.contains(heaviest.key)
        else { return }
        let waiting = cursor.pending.filter {
            $0.events.count == 1 && inFlight[$0.id] == nil && sender(of: $0) == heaviest.key
        }
        let reason = "the undelivered events of this sender filled the queue"
        for excess in waiting.suffix(heaviest.value.count - Self.sharedEventsMax) {
            guard let index = cursor.pending.firstIndex(where: { $0.id == excess.id })
            else { continue }
            var transaction = remove(at: index)
            transaction.failure = transaction.failure ?? .init(since: time, reason: reason)
            newlySetAside += cursor.setAside(transaction)
        }
    }

    private mutating func handle(
        _ failure: DeliveryFailure,
        at index: Int,
        startedAt: MonotonicTime,
        now: MonotonicTime
    ) {
        guard failure.kind != .reported else {
            remove(at: index)
            return
        }
        var transaction = cursor.pending[index]
        var tried = attempts[transaction.id] ?? Attempts(firstStartedAt: startedAt)
        // Another kind of failure can be the beginning of an outage.
        if tried.kind != failure.kind { tried.suspectedAt = nil }
        tried.dueAt = now.adding(milliseconds: Self.pause(after: tried.count))
        (tried.kind, tried.count) = (failure.kind, tried.count + 1)
        if tried.kind == .unavailable, tried.count == 1, tried.suspectedAt == nil {
            // The response may have been lost, and some receivers remember only the last ID.
            (tried.dueAt, urgent) = (now, transaction.id)
        }
        attempts[transaction.id] = tried
        if tried.suspectedAt == nil || isFull, trustsProbe(for: transaction, tried.kind) {
            needsProbe = true
        }
        guard let suspectedAt = tried.suspectedAt, suspectedAt <= startedAt else { return }
        provenSenders.insert(sender(of: transaction))
        let isRepeated = tried.count >= Self.suspectFailuresMax
        let isLasting = now >= suspectedAt.adding(milliseconds: tried.kind.graceMilliseconds)
        if transaction.events.count > 1 {
            // A working receiver that had processed the batch would have acknowledged its ID.
            if isRepeated || isLasting { split(at: index) }
        } else if isRepeated, isLasting {
            remove(at: index)
            transaction.failure?.reason = failure.reason
            newlySetAside += cursor.setAside(transaction)
        }
    }

    /// Replaces a transaction with one for each event. An ID never names two different batches.
    private mutating func split(at index: Int) {
        let batch = cursor.pending.remove(at: index)
        attempts[batch.id] = nil
        let parts = batch.events.enumerated().map {
            Pending(id: "\(batch.id)-\($0.offset)", events: [$0.element])
        }
        cursor.pending.insert(contentsOf: parts, at: index)
    }

    @discardableResult
    private mutating func remove(at index: Int) -> Pending {
        let transaction = cursor.pending.remove(at: index)
        (attempts[transaction.id], hasProbedFullQueue) = (nil, false)
        for event in transaction.events { senders[event] = nil }
        if !provenSenders.isEmpty { provenSenders.formIntersection(senders.values.map { $0 }) }
        return transaction
    }
}

/// The result of one attempt to deliver a transaction.
package enum DeliveryResult: Sendable {
    case accepted
    /// The transaction is complete without a request, so it shows nothing about the receiver.
    case notSent
    /// The transaction was not sent, because its events have grown since they were first read.
    case tooLarge
    case failed(DeliveryFailure)
}
