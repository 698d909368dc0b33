package import Dispatch
import Synchronization

/// A timer that runs the steps of frequent jobs together, so that dozens of jobs wake one thread
/// once per second.
///
/// Steps with the same deadline run in order. While they take long, further threads join in, so a
/// step that blocks delays the others by only a few milliseconds.
package final class JobTimer: Sendable {
    private struct Step: Sendable {
        let run: @Sendable () -> Void
    }

    private static let helperDelay = DispatchTimeInterval.milliseconds(10)
    /// The steps by deadline, in nanoseconds of uptime.
    private let steps = Mutex<[UInt64: [Step]]>([:])

    package init() {}

    /// Returns the time by which a pause may be shortened, in milliseconds.
    static func slack(ofPause milliseconds: UInt64) -> UInt64 {
        (900...5_000).contains(milliseconds) ? 100 : 0
    }

    /// Returns the end of a pause. The pause of a frequent job is shortened until the job runs at
    /// whole seconds. No pause is lengthened.
    package static func deadline(after milliseconds: UInt64, from now: DispatchTime) -> DispatchTime
    {
        let end = now.uptimeNanoseconds + milliseconds * 1_000_000
        let early = min(end % 1_000_000_000, slack(ofPause: milliseconds) * 1_000_000)
        return DispatchTime(uptimeNanoseconds: end - early)
    }

    /// Calls `step`, which may block, once the deadline has passed.
    package func schedule(at deadline: DispatchTime, _ step: @escaping @Sendable () -> Void) {
        let key = deadline.uptimeNanoseconds
        let isFirst = steps.withLock {
            $0[key, default: []].append(Step(run: step))
            return $0[key]?.count == 1
        }
        if isFirst { runSteps(of: key, from: deadline) }
    }

    private func runSteps(of key: UInt64, from start: DispatchTime) {
        // Unlike a global queue, a serial queue gets a thread however many threads are blocked.
        DispatchQueue(label: "wbl-jobs").asyncAfter(deadline: start) { [self] in
            var hasHelper = false
            while let (step, isLast) = takeStep(of: key) {
                if !isLast, !hasHelper {
                    hasHelper = true
                    runSteps(of: key, from: .now() + Self.helperDelay)
                }
                step.run()
                if isLast { return }
            }
        }
    }

    private func takeStep(of key: UInt64) -> (Step, isLast: Bool)? {
        steps.withLock { steps in
            guard let step = steps[key]?.removeFirst() else { return nil }
            if steps[key]?.isEmpty == true { steps[key] = nil }
            return (step, steps[key] == nil)
        }
    }
}
