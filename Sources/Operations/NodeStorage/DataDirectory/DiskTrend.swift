/// An estimate of how fast the used space of a disk grows, from the last 48 hours.
///
/// Each hour contributes its lowest usage, which hides the temporary files of compactions. The
/// estimate is the slower rate of the two halves of the period, so that a single jump, such as the
/// first copy to a new node, is not a trend.
package struct DiskTrend: Sendable {
    /// The time before the reserve is reached at which the prediction begins.
    package static let warningDays: UInt64 = 7
    private static let hoursMin = 6
    private static let hoursMax = 48

    /// The lowest usage in each complete hour, oldest first.
    private var samples: [(hour: UInt64, bytes: UInt64)] = []
    private var current: (hour: UInt64, bytes: UInt64)?

    package init() {}

    /// Records a measurement. `hour` counts the hours of a monotonic clock.
    package mutating func record(usedBytes: UInt64, hour: UInt64) {
        if let current, hour <= current.hour {
            self.current = (current.hour, min(current.bytes, usedBytes))
            return
        }
        if let current { samples = Array(samples.suffix(Self.hoursMax)) + [current] }
        current = (hour, usedBytes)
    }

    /// The growth, which is negative if the usage shrinks, or nil during the first hours.
    package var bytesPerDay: Int64? {
        guard samples.count > Self.hoursMin else { return nil }
        func rate(_ start: Int, _ end: Int) -> Int64 {
            let bytes = Int64(clamping: samples[end].bytes) - Int64(clamping: samples[start].bytes)
            return bytes / Int64(samples[end].hour - samples[start].hour) * 24
        }
        let middle = samples.count / 2
        return min(rate(0, middle), rate(middle, samples.count - 1))
    }

    /// Returns the number of days, rounded up, within which the usage reaches `limitBytes`. Returns
    /// nil if that takes longer than `warningDays`.
    package func days(until limitBytes: UInt64) -> UInt64? {
        guard let rate = bytesPerDay, rate > 0, let used = samples.last?.bytes else { return nil }
        let days = (limitBytes - min(limitBytes, used)) / UInt64(rate) + 1
        return days <= Self.warningDays ? days : nil
    }
}
