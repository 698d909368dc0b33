package import Primitives
package import Projections

/// A record of the wall clock after a number of hours of cluster uptime.
///
/// The samples let retention periods depend on elapsed time as well as on the date, so that a clock
/// that jumps ahead erases nothing. They are stored as audit metadata.
package struct UptimeSample: Hashable, Sendable {
    fileprivate static let metadataPrefix = "uptime/"
    /// The percentage of a retention period for which the cluster must have been running. It is
    /// below 100 so that ordinary downtime does not delay an erasure.
    fileprivate static let requiredPercent: UInt64 = 90

    package let hours: UInt64
    package let time: WallTime

    package init(hours: UInt64, time: WallTime) {
        self.hours = hours
        self.time = time
    }

    /// The command that stores the sample. It must be sent to the audit partition.
    package var command: Command.Action {
        .setAuditMetadata(SetAuditMetadata(Self.name(hours), "\(hours) \(time.milliseconds)"))
    }

    /// Returns a metadata name that sorts in the order of `hours`.
    fileprivate static func name(_ hours: UInt64) -> String {
        let digits = String(hours)
        return metadataPrefix + String(repeating: "0", count: 20 - digits.count) + digits
    }
}

extension StateReader {
    /// Returns the newest sample with fewer than `hours` hours of uptime.
    package func uptimeSample(before hours: UInt64 = .max) throws -> UptimeSample? {
        var found: UptimeSample?
        try rows(
            keys.auditMetadataPrefix(UptimeSample.metadataPrefix),
            to: keys.auditMetadata(UptimeSample.name(hours)),
            reverse: true
        ) { _, row in
            let numbers = String(decoding: row.bytes, as: UTF8.self).split(separator: " ")
                .compactMap { UInt64($0) }
            guard numbers.count == 2 else { return true }
            found = UptimeSample(hours: numbers[0], time: WallTime(milliseconds: numbers[1]))
            return false
        }
        return found
    }

    /// Returns the time before which data is older than `milliseconds` according to the cluster's
    /// uptime alone. Call it on the audit partition.
    ///
    /// The calculation assumes that a full hour has passed since the latest sample, so that it does
    /// not delay periods that are shorter than the interval between samples.
    func uptimeCutoff(milliseconds: UInt64) throws -> WallTime {
        let hour: UInt64 = 3_600_000
        let required = milliseconds / 100 * UptimeSample.requiredPercent
        guard let latest = try uptimeSample(), (latest.hours + 1) * hour > required else {
            return .zero
        }
        let uptime = (latest.hours + 1) * hour - required
        guard let sample = try uptimeSample(before: uptime / hour + 1) else { return .zero }
        return sample.time.adding(milliseconds: uptime - sample.hours * hour)
    }

    /// Returns the time before which data is older than `days`, according to both the date and the
    /// cluster's uptime. Call it on the audit partition.
    package func retentionCutoff(days: UInt64, now: WallTime) throws -> WallTime {
        let required = days * 24 * UptimeSample.requiredPercent / 100
        guard let latest = try uptimeSample(), latest.hours >= required,
            let sample = try uptimeSample(before: latest.hours - required + 1)
        else { return .zero }
        return min(sample.time, now.subtracting(milliseconds: days * millisecondsPerDay))
    }
}
