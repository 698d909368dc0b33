import Glibc
import Homeserver
import Primitives

/// A meter for the time that has elapsed since the last `UptimeSample`. Every node runs one, so a
/// change of leader loses no time.
struct UptimeMeter {
    private static let secondsPerHour: UInt64 = 3_600

    /// The last stored sample, and the time at which this node first saw it.
    private var observed: (hours: UInt64, seconds: UInt64)?

    /// Returns the sample to store after `latest`, or nil if less than an hour has elapsed.
    mutating func sample(after latest: UptimeSample?, at now: WallTime) -> UptimeSample? {
        guard let latest else { return UptimeSample(hours: 0, time: now) }
        // A time server can neither set this clock nor change its rate.
        var clock = timespec()
        clock_gettime(CLOCK_MONOTONIC_RAW, &clock)
        let seconds = UInt64(clock.tv_sec)
        guard let observed, observed.hours == latest.hours else {
            self.observed = (latest.hours, seconds)
            return nil
        }
        let hours = (seconds - min(seconds, observed.seconds)) / Self.secondsPerHour
        return hours > 0 ? UptimeSample(hours: latest.hours + hours, time: now) : nil
    }
}
