/// A state machine that decides when a node's leaders hold the writes that may wait, so that those
/// writes share one `fsync` and one frame to each follower.
///
/// Writes are held only while they arrive more often than once per wait. A client that awaits each
/// response gains nothing from a wait, so a wait that no other request joins suspends holding.
struct CommitSharing: Sendable {
    /// The number of writes that ends a wait early.
    private static var writesMax: Int { 256 }
    /// The number of writes of one request: a read marker and its receipts.
    private static var writesPerRequest: Int { 2 }
    /// The longest suspension (5 s).
    private static var suspensionTicksMax: UInt64 { 50 }

    private let waitTicks: UInt64
    private let burst: UInt64
    /// The wait in progress.
    private var wait: (endTick: UInt64, writes: Int)?
    /// A leaky bucket, as the tick at which it is empty. Each iteration with writes adds one wait.
    private var emptyTick: UInt64 = 0
    private var hasArrivals = false
    private var suspension: (endTick: UInt64, ticks: UInt64) = (0, 0)

    init(_ settings: SchedulerSettings) {
        (waitTicks, burst) = (settings.holdTicks, settings.holdAfterIterations)
    }

    var isHolding: Bool { wait != nil }

    /// Records the arrival of a write that may wait, and returns whether to hold it.
    @discardableResult
    mutating func recordWrite(at tick: UInt64) -> Bool {
        hasArrivals = true
        if wait == nil, tick >= suspension.endTick, max(emptyTick, tick) - tick >= burst * waitTicks
        {
            wait = (tick + waitTicks, 0)
        }
        wait?.writes += 1
        return isHolding
    }

    /// Ends the wait if it is over. Call it once in each iteration, after the inputs.
    ///
    /// - Parameter isWriting: Whether the iteration has proposed an entry that could not wait.
    mutating func advance(to tick: UInt64, isWriting: Bool) {
        if hasArrivals {
            emptyTick = min(max(emptyTick, tick) + waitTicks, tick + 2 * burst * waitTicks)
            hasArrivals = false
        }
        guard let (endTick, writes) = wait,
            isWriting || tick >= endTick || writes >= Self.writesMax
        else { return }
        wait = nil
        if writes > Self.writesPerRequest {
            suspension.ticks = 0
        } else if !isWriting {
            let ticks = min(max(4 * suspension.ticks, waitTicks), Self.suspensionTicksMax)
            suspension = (tick + ticks, ticks)
        }
    }
}
