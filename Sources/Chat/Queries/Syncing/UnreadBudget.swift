import Synchronization

/// The work that counting one room's unread events may take, in the units of `PushRuleSet.work`.
///
/// All scans of one count share the budget. When it is spent, older events are not counted.
final class UnreadBudget {
    /// The work that all counts of one request may take together: about a second in the worst case.
    final class Pool: Sendable {
        fileprivate let workLeft = Atomic(256 << 20)
        fileprivate let eventLoop: EventLoopBudget?

        init(eventLoop: EventLoopBudget? = nil) { self.eventLoop = eventLoop }
    }

    private static let roomLimit = 64 << 20
    /// The budget of each room when the pool is empty, which is enough for dozens of ordinary
    /// events.
    private static let roomMinimum = 512 << 10

    private let pool: Pool?
    private let isReduced: Bool
    private var workLeft: Int

    init(drawingOn pool: Pool? = nil) {
        self.pool = pool
        let available = pool?.workLeft.load(ordering: .relaxed) ?? Self.roomLimit
        workLeft = min(Self.roomLimit, max(Self.roomMinimum, available))
        isReduced = workLeft < Self.roomLimit
    }

    /// The work of decrypting and parsing event content. The row limit covers events of ordinary size.
    static func parsingWork(bytes: Int) -> Int { 8 * max(0, bytes - 1_024) }

    /// Subtracts `work`, and returns false if the budget is exceeded.
    func spend(_ work: Int) -> Bool {
        guard work > 0 else { return workLeft >= 0 }
        workLeft -= work
        pool?.workLeft.subtract(work, ordering: .relaxed)
        return workLeft >= 0
    }

    /// Throws if `work` is too much for an event loop, so that a request thread repeats the count.
    func checkBlocking(_ work: Int) throws(WouldBlock) {
        try pool?.eventLoop?.spend(work)
    }

    /// Whether the count ended early because other rooms had emptied the pool. Such a count must not
    /// be cached, so that a later request can complete it.
    var wasCutShort: Bool { isReduced && workLeft < 0 }
}
