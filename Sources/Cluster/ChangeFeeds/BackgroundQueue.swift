import MatrixModel

/// A queue of the background changes whose subscribers have not been woken yet, with one FIFO list
/// for each class. It measures time in ticks, so it needs no clock.
struct BackgroundQueue: Sendable {
    static let tickMilliseconds: UInt64 = 100
    /// The capacity of each class. A further change arrives with the next response or the timeout.
    static let changesMax = 65_536
    /// The number of ticks in which a node repays the largest debt.
    private static let debtTicksMax = 20

    private struct Entry {
        let serial: UInt64
        let openRoom: RoomID?
        /// The value of `elapsed` when the change was queued.
        let elapsedBefore: UInt64
        /// The subscriptions that remain to be woken. It is never empty.
        var subscribers: ArraySlice<Int>
    }

    let policy: BackgroundPolicy
    /// The changes of each class, oldest first. A slice removes its first element in constant time.
    private var lists = BackgroundClass.allCases.map { _ in ArraySlice<Entry>() }
    /// The total duration of all ticks, in milliseconds.
    private var elapsed: UInt64 = 0
    /// The remaining budget, in thousandths of a wake-up. A negative value is a debt.
    private var budget: Int
    /// The number of queued changes.
    private(set) var count = 0

    init(_ policy: BackgroundPolicy) {
        self.policy = policy
        budget = 1_000 * policy.budgetMax
    }

    /// Whether the passing of time would change anything.
    var needsTick: Bool { count > 0 || budget < 1_000 * policy.budgetMax }

    var isOverloaded: Bool { budget < 0 }

    /// The class with the highest priority whose oldest change may wake its subscribers now.
    var dueClass: BackgroundClass? {
        guard count > 0 else { return nil }
        for index in lists.indices {
            guard let elapsedBefore = lists[index].first?.elapsedBefore else { continue }
            let kind = BackgroundClass(rawValue: index)!
            let delay = budget > reserve(for: kind) ? kind.delay.lowerBound : kind.delay.upperBound
            if elapsed - elapsedBefore >= (isOverloaded ? kind.overloadDelay : delay) {
                return kind
            }
        }
        return nil
    }

    private func reserve(for kind: BackgroundClass) -> Int {
        10 * policy.budgetMax * kind.reservedPercent
    }

    /// - Parameter openRoom: The room that a request must have open to be woken, if there is one.
    mutating func append(
        _ kind: BackgroundClass,
        serial: UInt64,
        subscribers: [Int],
        openRoom: RoomID? = nil
    ) {
        let index = kind.rawValue
        guard !subscribers.isEmpty, lists[index].count < Self.changesMax else { return }
        let entry = Entry(
            serial: serial,
            openRoom: openRoom,
            elapsedBefore: elapsed,
            subscribers: subscribers[...]
        )
        count += 1
        lists[index].append(entry)
    }

    /// Refills the budget, or drains it at the same rate if requests are waiting for a thread. A
    /// brief gap between requests therefore does not release the changes that an overload postponed.
    mutating func tick(hasQueuedRequests: Bool) {
        elapsed += Self.tickMilliseconds
        let step = max(1, policy.wakesPerSecond * Int(Self.tickMilliseconds))
        budget += hasQueuedRequests ? -step : step
        budget = min(max(budget, -Self.debtTicksMax * step), 1_000 * policy.budgetMax)
    }

    /// Removes the next subscriber of the oldest change in a class, which must not be empty.
    mutating func removeFirst(
        of kind: BackgroundClass
    ) -> (subscription: Int, serial: UInt64, openRoom: RoomID?) {
        let index = kind.rawValue
        let first = lists[index].startIndex
        let (serial, openRoom) = (lists[index][first].serial, lists[index][first].openRoom)
        let subscription = lists[index][first].subscribers.removeFirst()
        if lists[index][first].subscribers.isEmpty {
            lists[index].removeFirst()
            count -= 1
            // A slice retains removed elements until it is reallocated.
            if lists[index].isEmpty { lists[index] = [] }
        }
        return (subscription, serial, openRoom)
    }

    /// Deducts wake-ups from the budget, including those that reached their maximum delay.
    /// Wake-ups cause no debt, because the node may have threads to spare.
    mutating func charge(wakes: Int) { budget -= min(max(0, budget), 1_000 * wakes) }
}
