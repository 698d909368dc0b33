package import Primitives

/// The pause after a sync response, during which further updates for the device accumulate.
///
/// In a busy room a client would otherwise receive one response per message. A single response causes
/// no pause. While responses follow each other closely, the pause grows to a fifth of its limit. It
/// grows further only on a busy node, and shrinks again afterwards.
package struct ResponsePause: Sendable {
    private let start: WallTime
    private let milliseconds: UInt64
    private let end: WallTime

    /// Creates the pause after a response that is sent at `now`.
    ///
    /// - Parameter previous: The pause after the device's previous response.
    /// - Parameter hasWaited: Whether the request had to wait for updates. If not, the pause grows even
    ///   after a late response, because a slow node needs the pause most.
    /// - Parameter isBusy: Whether requests are waiting for a thread.
    /// - Parameter limit: The longest pause, in milliseconds.
    package init(
        after previous: ResponsePause?,
        hasWaited: Bool,
        isBusy: @autoclosure () -> Bool,
        now: WallTime,
        limit: UInt64
    ) {
        let (step, quietLimit) = (max(1, limit / 10), limit / 5)
        start = now
        if let previous, !hasWaited || now < previous.end.adding(milliseconds: limit / 2) {
            let longer = min(limit, previous.milliseconds + step)
            // Either the event loops are busy, or the client is so slow that it misses no time.
            let isLate = !hasWaited && now > previous.end.adding(milliseconds: quietLimit)
            let shorter = max(previous.milliseconds, quietLimit + step) - step
            milliseconds = longer <= quietLimit || isLate || isBusy() ? longer : shorter
        } else {
            milliseconds = 0
        }
        // Pauses that end together share one timer, and one wake-up of each thread.
        let grid = milliseconds > quietLimit ? 2 * step : step
        end = max(now, WallTime(milliseconds: (now.milliseconds + milliseconds) / grid * grid))
    }

    /// Returns the end of the pause, or nil if it is over or the clock was set back.
    package func end(after now: WallTime) -> WallTime? { start <= now && now < end ? end : nil }
}
