package import Primitives
import Synchronization

/// A thread-safe stopwatch that divides the duration of one request into stages.
///
/// A request is in exactly one stage at a time. A change of the stage reads the clock and takes the
/// request's own lock, and allocates nothing.
package final class RequestTrace: Sendable {
    /// An activity of a request. `Specs/Operate/Monitor.md#diagnose-slow-requests` describes each
    /// stage.
    package enum Stage: Int, Sendable, CaseIterable {
        case admission, queue, handler, barrier, commit, password, external, response
        /// An intended wait, or a wait for the client. It never makes a request slow.
        case wait
    }

    /// The time that a request has spent in each stage.
    package struct Durations: Sendable, CustomStringConvertible {
        private static let slowMicroseconds: UInt64 = 1_000_000

        private var microseconds = SIMD16<UInt32>()
        private var busyMicroseconds: UInt64 = 0

        package init() {}

        /// Whether the stages other than `wait` took at least one second together.
        package var isSlow: Bool { busyMicroseconds >= Self.slowMicroseconds }

        /// The milliseconds of the stages that took at least one, such as `queue:3,commit:1200`.
        package var description: String {
            Stage.allCases.filter { microseconds[$0.rawValue] >= 1_000 }
                .map { "\($0):\(microseconds[$0.rawValue] / 1_000)" }.joined(separator: ",")
        }

        fileprivate mutating func add(microseconds elapsed: UInt64, to stage: Stage) {
            let sum = UInt64(microseconds[stage.rawValue]) + elapsed
            microseconds[stage.rawValue] = UInt32(clamping: sum)
            if stage != .wait { busyMicroseconds += elapsed }
        }
    }

    private struct State {
        var durations = Durations()
        var since: MonotonicTime
        var stage = Stage.handler
        /// The stage of the latest span, which replaces `stage` while any span is open.
        var spanStage = Stage.handler
        var openSpans = 0

        mutating func advance(to now: MonotonicTime) {
            let elapsed = now.nanoseconds(since: since) / 1_000
            durations.add(microseconds: elapsed, to: openSpans > 0 ? spanStage : stage)
            since = max(since, now)
        }
    }

    /// The trace of the request that the current task or thread handles.
    package static let current = TaskLocal<RequestTrace?>(wrappedValue: nil)

    package let id = RequestID()
    private let state: Mutex<State>

    /// Starts a trace in the stage `handler`.
    package init(at now: MonotonicTime = .now) { state = Mutex(State(since: now)) }

    /// Ends the current stage and begins another.
    package func enter(_ stage: Stage, at now: MonotonicTime = .now) {
        state.withLock { state in
            state.advance(to: now)
            state.stage = stage
        }
    }

    /// Interrupts the stage of the current request, if there is one, until `endSpan` is called on
    /// the result. The spans of concurrent child tasks may overlap.
    package static func beginSpan(_ stage: Stage, at now: MonotonicTime = .now) -> RequestTrace? {
        guard let trace = current.get() else { return nil }
        trace.state.withLock { state in
            state.advance(to: now)
            state.spanStage = stage
            state.openSpans += 1
        }
        return trace
    }

    /// Ends a span. The interrupted stage continues after the last open span.
    package func endSpan(at now: MonotonicTime = .now) {
        state.withLock { state in
            state.advance(to: now)
            state.openSpans -= 1
        }
    }

    /// Returns the time in each stage so far.
    package func durations(at now: MonotonicTime = .now) -> Durations {
        state.withLock { state in
            state.advance(to: now)
            return state.durations
        }
    }
}
