package import Primitives

/// The pause after a sync response, during which further updates for the device accumulate.
///
/// In a busy room a client would otherwise receive one response per message. A single response causes
/// no pause. The pause grows in five steps while responses follow each other closely.
package struct ResponsePause: Sendable {
    private let start: WallTime
    private let milliseconds: UInt64
    private let end: WallTime

    /// Creates the pause after a response that is sent at `now`.
    ///
    /// - Parameter previous: The pause after the device's previous response.
    /// - Parameter hasWaited: Whether the request had to wait for updates. If not, the pause grows even
    ///   after a late response, because a slow node needs the pause most.
    /// - Parameter limit: The longest pause, in milliseconds.
    package init(after previous: ResponsePause?, hasWaited: Bool, now: WallTime, limit: UInt64) {
        let step = max(1, limit / 5)
        start = now
        if let previous, !hasWaited || now < previous.end.adding(milliseconds: limit / 2) {
            milliseconds = min(limit, previous.milliseconds + step)
        } else {
            milliseconds = 0
        }
        // Pauses that end together share one timer, and one wake-up of each thread.
        end = max(now, WallTime(milliseconds: (now.milliseconds + milliseconds) / step * step))
    }

    /// Returns the end of the pause, or nil if it is over or the clock was set back.
    package func end(after now: WallTime) -> WallTime? { start <= now && now < end ? end : nil }
}
