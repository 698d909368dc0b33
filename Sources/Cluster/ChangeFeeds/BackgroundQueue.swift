/// A queue of the background changes whose subscribers have not been woken yet, with one FIFO list
/// for each class. It measures time in ticks, so it needs no clock.
struct BackgroundQueue: Sendable {
    static let tickMilliseconds: UInt64 = 100
    /// The capacity of each class. A further change arrives with the next response or the timeout.
    static let changesMax = 65_536

    private struct Entry {
        let serial: UInt64
        /// The value of `elapsed` when the change was queued.
        let elapsedBefore: UInt64
        /// The subscriptions that remain to be woken. It is never empty.
        var subscribers: ArraySlice<Int>
    }

    private struct List {
        let kind: BackgroundClass
        /// The oldest entries, in reverse order. It is empty only if `back` is also empty.
        var front: [Entry] = []
        var back: [Entry] = []

        var count: Int { front.count + back.count }
    }

    let policy: BackgroundPolicy
    private var lists = BackgroundClass.allCases.map { List(kind: $0) }
    /// The total duration of all ticks, in milliseconds.
    private var elapsed: UInt64 = 0
    /// The remaining budget, in thousandths of a wake-up.
    private var budget: Int
    /// Whether requests were waiting for a thread at the last tick.
    private var isSaturated = false
    /// The number of queued changes.
    private(set) var count = 0

    init(_ policy: BackgroundPolicy) {
        self.policy = policy
        budget = 1_000 * policy.budgetMax
    }

    /// Whether the passing of time would change anything.
    var needsTick: Bool { count > 0 || isSaturated || budget < 1_000 * policy.budgetMax }

    /// The class with the highest priority whose oldest change may wake its subscribers now.
    var dueClass: BackgroundClass? {
        guard count > 0 else { return nil }
        for index in lists.indices {
            guard let elapsedBefore = lists[index].front.last?.elapsedBefore else { continue }
            let kind = lists[index].kind
            let delay = budget > reserve(for: kind) ? kind.delay.lowerBound : kind.delay.upperBound
            if elapsed - elapsedBefore >= (isSaturated ? kind.saturatedDelay : delay) {
                return kind
            }
        }
        return nil
    }

    private func reserve(for kind: BackgroundClass) -> Int {
        10 * policy.budgetMax * kind.reservedPercent
    }

    mutating func append(_ kind: BackgroundClass, serial: UInt64, subscribers: [Int]) {
        let index = kind.rawValue
        guard !subscribers.isEmpty, lists[index].count < Self.changesMax else { return }
        let entry = Entry(serial: serial, elapsedBefore: elapsed, subscribers: subscribers[...])
        count += 1
        if lists[index].front.isEmpty {
            lists[index].front.append(entry)
        } else {
            lists[index].back.append(entry)
        }
    }

    mutating func tick(isSaturated: Bool) {
        self.isSaturated = isSaturated
        elapsed += Self.tickMilliseconds
        budget += policy.wakesPerSecond * Int(Self.tickMilliseconds)
        budget = min(budget, 1_000 * policy.budgetMax)
    }

    /// Removes the next subscriber of the oldest change in a class, which must not be empty.
    mutating func removeFirst(of kind: BackgroundClass) -> (subscription: Int, serial: UInt64) {
        let index = kind.rawValue
        let last = lists[index].front.count - 1
        let serial = lists[index].front[last].serial
        let subscription = lists[index].front[last].subscribers.removeFirst()
        if lists[index].front[last].subscribers.isEmpty {
            lists[index].front.removeLast()
            count -= 1
            if last == 0 { lists[index] = List(kind: kind, front: lists[index].back.reversed()) }
        }
        return (subscription, serial)
    }

    /// Deducts wake-ups from the budget, including those that reached their maximum delay.
    mutating func charge(wakes: Int) { budget = max(0, budget - 1_000 * wakes) }
}
