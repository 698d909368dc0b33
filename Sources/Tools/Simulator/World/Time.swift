import MultiRaft
import Primitives
import Synchronization

/// The one time that all of a simulation shares, and that nobody in it can read.
final class TrueTime: Sendable {
    private let nanoseconds = Atomic<UInt64>(0)

    var now: UInt64 { nanoseconds.load(ordering: .relaxed) }

    func advance(to moment: UInt64) {
        precondition(moment >= now, "time goes forward")
        nanoseconds.store(moment, ordering: .relaxed)
    }
}

/// What one machine takes for the time: a clock that runs a little too fast or too slow, and a date
/// that somebody sets now and then.
final class MachineClock: Sendable {
    /// The wall-clock time at the start of a simulation.
    static let firstDate = WallTime(milliseconds: 1_800_000_000_000)
    private static let million: Int64 = 1_000_000

    private let truth: TrueTime
    private let driftPerMillion: Int64
    /// What the clock shows when the simulation begins.
    private let first: UInt64
    private let dateOffset = Atomic<Int64>(0)

    init(_ truth: TrueTime, driftPerMillion: Int64, first: UInt64) {
        self.truth = truth
        self.driftPerMillion = driftPerMillion
        self.first = first
    }

    private func reading(at moment: Int64) -> UInt64 {
        first + UInt64(moment + moment * driftPerMillion / Self.million)
    }

    /// The first true moment at which the clock shows at least so much.
    func moment(of time: MonotonicTime) -> UInt64 {
        let reading = time.nanoseconds
        guard reading > first else { return 0 }
        let passed = Int64(reading - first)
        let rate = Self.million + driftPerMillion
        var moment = passed / rate * Self.million + passed % rate * Self.million / rate
        while self.reading(at: moment) < reading { moment += 1 }
        return UInt64(moment)
    }

    /// Sets the date this far from what it would show by itself.
    func setDate(offMilliseconds offset: Int64) { dateOffset.store(offset, ordering: .relaxed) }

    var time: NodeTime {
        NodeTime(
            monotonic: { [self] in MonotonicTime(nanoseconds: reading(at: Int64(truth.now))) },
            wall: { [self] in
                let passed = reading(at: Int64(truth.now)) - first
                let date = Int64(Self.firstDate.milliseconds + passed / 1_000_000)
                return WallTime(milliseconds: UInt64(date + dateOffset.load(ordering: .relaxed)))
            }
        )
    }
}

/// Nanoseconds by the name of their unit.
enum Span {
    static func microseconds(_ count: UInt64) -> UInt64 { count * 1_000 }
    static func milliseconds(_ count: UInt64) -> UInt64 { count * 1_000_000 }
    static func seconds(_ count: UInt64) -> UInt64 { count * 1_000_000_000 }

    /// As people read it: `12.345 s`.
    static func text(_ nanoseconds: UInt64) -> String {
        let milliseconds = String(nanoseconds / 1_000_000 % 1_000)
        let zeros = String(repeating: "0", count: 3 - milliseconds.count)
        return "\(nanoseconds / 1_000_000_000).\(zeros)\(milliseconds) s"
    }
}
