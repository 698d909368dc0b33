package import Primitives

/// The content of the audit entry that records an expiry. Only the hashes of expired entries remain,
/// so a verifier needs this record to distinguish an expiry from the concealment of entries.
package struct ExpiryRecord: Hashable, Sendable {
    /// The permitted retention periods. The minimum limits what an attacker with the server's keys
    /// can present as expired.
    package static let validDays: ClosedRange<UInt64> = 90...36_500
    private static let action = "audit.expire-entries"

    /// The number of leading entries that have expired.
    package let count: UInt64
    package let days: UInt64
    package let time: WallTime

    package init(count: UInt64, days: UInt64, time: WallTime) {
        (self.count, self.days, self.time) = (count, days, time)
    }

    /// Returns nil unless `leaf` records an expiry with a permitted period.
    package init?(_ leaf: [UInt8]) {
        guard let entry = AuditEntry(leaf), entry.action == Self.action,
            let count = entry["last_entry"].flatMap({ UInt64($0) }),
            let days = entry["days"].flatMap({ UInt64($0) }), Self.validDays.contains(days)
        else { return nil }
        self.init(count: count, days: days, time: entry.time)
    }

    package var entry: AuditEntry {
        let details = [AuditDetail("last_entry", String(count)), AuditDetail("days", String(days))]
        return AuditEntry(time: time, action: Self.action, outcome: "succeeded", details: details)
    }

    /// Returns whether the oldest remaining entry had itself outlived the period. That entry is
    /// the evidence for the age of all entries before it.
    package func isJustified(by oldestLeaf: [UInt8]) -> Bool {
        guard let oldest = AuditEntry(oldestLeaf) else { return false }
        return oldest.time < time.subtracting(milliseconds: days * millisecondsPerDay)
    }
}
