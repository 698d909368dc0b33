package import Homeserver
package import MatrixModel
package import Primitives

/// The state machine that decides which pending transaction of an integration is sent next, and
/// which events are set aside. It performs no I/O.
///
/// A failing transaction holds back only its own rooms. Attempts are counted in memory, so a new
/// leader starts counting again.
package struct DeliveryQueue: Sendable {
    package typealias Pending = DeliveryCursor.PendingTransaction

    /// The failed attempts of one transaction.
    private struct Attempts {
        var count = 0
        var kind = DeliveryFailure.Kind.undelivered
        /// The number of consecutive failures of that kind.
        var streak = 0
        var dueAt = MonotonicTime.zero
        /// Whether the receiver has accepted another transaction since this one began to fail.
        var failsAlone = false
    }

    private static let firstPauseMilliseconds: UInt64 = 250
    private static let pauseMillisecondsMax: UInt64 = 60_000
    private static let retryAfterSecondsMax: UInt16 = 3_600
    private static let refusalsMax = 3
    private static let errorsMax = 5
    /// The minimum interval between two stored reasons for the same outage.
    private static let reasonMilliseconds: UInt64 = 600_000
    /// The number of pending events beyond which each room can add only one.
    private static let sharedEventsMax = DeliveryCursor.pendingEventsMax / 2
    private static let transactionsPerRoomMax = 16
    private static let concurrentMax = 16
    private static let concurrentPerSenderMax = 4

    /// The cursor, with the changes that are not stored yet.
    package var cursor: DeliveryCursor
    /// The rows that must be stored with the next revision of the cursor.
    package var newlySetAside: [SetAsideEvent] = []
    /// The number of failed attempts since the last success.
    package private(set) var consecutiveFailures = 0
    private let order: DeliveryOrder
    private var attempts: [ByteString: Attempts] = [:]
    private var inFlight: Set<ByteString> = []
    /// The sender of the first event of each transaction that this node has read.
    private var senders: [ByteString: UserID] = [:]
    /// The transaction for whose next attempt all others wait.
    private var blocker: ByteString?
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

    /// Whether no transaction is in flight and the receiver is not known to be unavailable.
    var isIdle: Bool { inFlight.isEmpty && blocker == nil }

    /// Returns the maximum number of events for a new transaction, which is zero if none is needed,
    /// and the rooms that must not be in it.
    package func demand(at now: MonotonicTime) -> (limit: Int, postponed: Set<RoomID>) {
        let count = cursor.pendingEventCount
        guard blocker == nil, count < DeliveryCursor.pendingEventsMax else { return (0, []) }
        let (ready, rooms) = survey(at: now)
        var limit = 1
        if case .sequential(let size) = order {
            guard inFlight.isEmpty, ready.allSatisfy({ attempts[$0.id] != nil }) else {
                return (0, [])
            }
            if !rooms.values.contains(where: \.isOpen) {
                limit = max(1, min(size, Self.sharedEventsMax - count))
            }
        }
        let share = count < Self.sharedEventsMax ? Self.transactionsPerRoomMax : 1
        return (limit, Set(rooms.filter { !$0.value.isOpen || $0.value.count >= share }.keys))
    }

    /// Adds a transaction, which must be stored before it is started.
    package mutating func append(_ transaction: Pending, from sender: UserID?) {
        cursor.pending.append(transaction)
        senders[transaction.id] = sender
    }

    /// Returns a transaction that must be sent now. It is in flight until `finish` is called.
    package mutating func start(at now: MonotonicTime) -> Pending? {
        guard inFlight.count < (order == .concurrent ? Self.concurrentMax : 1) else { return nil }
        var candidates = survey(at: now).ready
        if let id = blocker {
            guard dueTime(id) <= now else { return nil }
            // A transaction that has overtaken another one must not go first after the outage.
            if let first = candidates.first(where: { $0.id == id }) {
                candidates = [first]
            } else {
                blocker = nil
            }
        }
        let busy = inFlight.compactMap { senders[$0] }
        let due = candidates.filter { transaction in
            let (id, sender) = (transaction.id, senders[transaction.id])
            return !inFlight.contains(id) && dueTime(id) <= now
                && busy.count(where: { $0 == sender }) < Self.concurrentPerSenderMax
        }
        let first = due.first { attempts[$0.id] == nil }
        let retry = due.filter { attempts[$0.id] != nil }.min { dueTime($0.id) < dueTime($1.id) }
        // First attempts and retries take turns, so that neither can starve the other.
        guard let next = consecutiveFailures > 0 ? first ?? retry : retry ?? first else {
            return nil
        }
        inFlight.insert(next.id)
        return next
    }

    /// Returns the next time at which a retry becomes due.
    package func nextRetry(after now: MonotonicTime) -> MonotonicTime? {
        attempts.values.map(\.dueAt).filter { $0 > now }.min()
    }

    private func dueTime(_ id: ByteString) -> MonotonicTime { attempts[id]?.dueAt ?? .zero }

    /// Returns the transactions that no earlier one holds back. For each room, it also returns the
    /// number of transactions and whether a new one may overtake them.
    ///
    /// Only the success of another event shows that repeated errors are not an outage, and an
    /// integration may have a single room. Each later event of the room is therefore tried once,
    /// directly after a failure, when an outage has most likely not ended.
    private func survey(
        at now: MonotonicTime
    ) -> (ready: [Pending], rooms: [RoomID: (count: Int, isOpen: Bool)]) {
        let hasJustFailed =
            consecutiveFailures > 0
            && now < failedAt.adding(milliseconds: Self.firstPauseMilliseconds)
        var rooms: [RoomID: (count: Int, isOpen: Bool)] = [:]
        let ready = cursor.pending.filter { transaction in
            let tried = attempts[transaction.id]
            let isUnexplained = hasJustFailed && tried?.kind == .error && tried?.failsAlone == false
            var isReady = true
            for room in Set(transaction.events.map(\.roomID)) {
                let earlier = rooms[room]
                if let earlier, !earlier.isOpen || tried != nil { isReady = false }
                let isOpen = earlier?.isOpen ?? ((tried?.streak ?? 0) >= Self.errorsMax)
                rooms[room] = (
                    (earlier?.count ?? 0) + 1, order == .concurrent || isOpen && isUnexplained
                )
            }
            return isReady || order == .concurrent
        }
        return (ready, rooms)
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
        inFlight.remove(id)
        if blocker == id { blocker = nil }
        guard let index = cursor.pending.firstIndex(where: { $0.id == id }) else { return }
        switch result {
        case .accepted:
            if attempts[id] != nil {
                // A retry has succeeded, so the other failures may have been the same outage.
                (attempts, blocker) = ([:], nil)
            }
            for (other, tried) in attempts
            where !tried.failsAlone && tried.kind != .refused && other != blocker {
                attempts[other] = Attempts(count: 1, failsAlone: true)
            }
            (cursor.failure, consecutiveFailures) = (nil, 0)
            remove(at: index)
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
            handle(failure, at: index, now: now)
        }
    }

    private mutating func handle(_ failure: DeliveryFailure, at index: Int, now: MonotonicTime) {
        let (id, isBatch) = (cursor.pending[index].id, cursor.pending[index].events.count > 1)
        var tried = attempts[id] ?? Attempts()
        let requested = UInt64(min(failure.retryAfterSeconds ?? 0, Self.retryAfterSecondsMax))
        tried.dueAt = now.adding(
            milliseconds: max(Self.pause(after: tried.count), requested * 1_000)
        )
        tried.streak = tried.kind == failure.kind ? tried.streak + 1 : 1
        (tried.kind, tried.count) = (failure.kind, tried.count + 1)
        attempts[id] = tried
        switch failure.kind {
        case .reported: remove(at: index)
        case .unavailable:
            for other in attempts.keys { attempts[other]?.failsAlone = false }
            blocker = id
        // The response may have been lost, and some receivers remember only the last ID.
        case .undelivered where tried.count == 1 && order != .concurrent: blocker = id
        case .refused where isBatch,
            .error where isBatch && tried.streak >= Self.refusalsMax,
            .undelivered where isBatch && tried.failsAlone && tried.streak >= Self.refusalsMax:
            split(at: index)
        case .refused where tried.streak >= Self.refusalsMax,
            .error where tried.failsAlone && tried.streak >= Self.errorsMax:
            var transaction = remove(at: index)
            transaction.failure?.reason = failure.reason
            newlySetAside += cursor.setAside(transaction)
        case .refused, .error, .undelivered: break
        }
    }

    /// Replaces a transaction with one for each event. An ID never names two different batches.
    private mutating func split(at index: Int) {
        let batch = remove(at: index)
        let parts = batch.events.enumerated().map {
            Pending(id: "\(batch.id)-\($0.offset)", events: [$0.element])
        }
        cursor.pending.insert(contentsOf: parts, at: index)
    }

    @discardableResult
    private mutating func remove(at index: Int) -> Pending {
        let transaction = cursor.pending.remove(at: index)
        (attempts[transaction.id], senders[transaction.id]) = (nil, nil)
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
