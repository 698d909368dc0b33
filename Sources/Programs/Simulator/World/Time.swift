import MultiRaft
import Primitives
import Synchronization

/// The global virtual time of a simulation, in nanoseconds. The simulated nodes cannot read it.
final class TrueTime: Sendable {
    private let nanoseconds = Atomic<UInt64>(0)

    var now: UInt64 { nanoseconds.load(ordering: .relaxed) }

    func advance(to instant: UInt64) {
        precondition(instant >= now, "the simulated time moved backwards")
        nanoseconds.store(instant, ordering: .relaxed)
    }
}

/// The clocks of one machine: a monotonic clock with drift, and a wall clock that can be set.
final class MachineClock: Sendable {
    /// The wall-clock time at the start of a simulation.
    static let firstDate = WallTime(milliseconds: 1_800_000_000_000)
    private static let million: Int64 = 1_000_000

    private let trueTime: TrueTime
    private let driftPerMillion: Int64
    /// The reading of the monotonic clock at the start of the simulation.
    private let first: UInt64
    private let dateOffset = Atomic<Int64>(0)

    init(_ trueTime: TrueTime, driftPerMillion: Int64, first: UInt64) {
        self.trueTime = trueTime
        self.driftPerMillion = driftPerMillion
        self.first = first
    }

    private func reading(at instant: Int64) -> UInt64 {
        first + UInt64(instant + instant * driftPerMillion / Self.million)
    }

    /// Returns the earliest true time at which the monotonic clock shows at least `time`.
    func instant(of time: MonotonicTime) -> UInt64 {
        let reading = time.nanoseconds
        guard reading > first else { return 0 }
        let passed = Int64(reading - first)
        let rate = Self.million + driftPerMillion
        var instant = passed / rate * Self.million + passed % rate * Self.million / rate
        while self.reading(at: instant) < reading { instant += 1 }
        return UInt64(instant)
    }

    /// Sets the offset of the wall clock from its natural value.
    func setDate(offMilliseconds offset: Int64) { dateOffset.store(offset, ordering: .relaxed) }

    var time: NodeTime {
        NodeTime(
            monotonic: { [self] in MonotonicTime(nanoseconds: reading(at: Int64(trueTime.now))) },
            wall: { [self] in
                let passed = reading(at: Int64(trueTime.now)) - first
                let date = Int64(Self.firstDate.milliseconds + passed / 1_000_000)
                return WallTime(milliseconds: UInt64(date + dateOffset.load(ordering: .relaxed)))
            }
        )
    }
}

/// Conversions from common time units to nanoseconds.
enum Span {
    static func microseconds(_ count: UInt64) -> UInt64 { count * 1_000 }
    static func milliseconds(_ count: UInt64) -> UInt64 { count * 1_000_000 }
    static func seconds(_ count: UInt64) -> UInt64 { count * 1_000_000_000 }

    /// Formats a duration, for example `12.345 s`.
    static func text(_ nanoseconds: UInt64) -> String {
        let milliseconds = String(nanoseconds / 1_000_000 % 1_000)
        let zeros = String(repeating: "0", count: 3 - milliseconds.count)
        return "\(nanoseconds / 1_000_000_000).\(zeros)\(milliseconds) s"
    }
}
