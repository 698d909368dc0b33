import Homeserver
package import MatrixModel
package import Primitives

/// A bounded counter that aggregates failed logins per minute for the audit log.
///
/// Memory use and audit log growth stay bounded for any number of attackers: the counter first
/// drops the network from new sources and then the account. The total count is always preserved.
package struct FailedLogins: Sendable {
    /// The key by which failed logins are aggregated: the minute, the account and the network.
    package struct Source: Hashable, Sendable {
        /// The start of the minute.
        package var time: WallTime
        package var user: UserID?
        package var network: String?

        package init(time: WallTime, user: UserID?, network: String?) {
            self.time = time
            self.user = user
            self.network = network
        }
    }

    /// The number of sources that are distinguished by network. The same number again are
    /// distinguished by account only.
    package static let sourcesMax = 50

    private var counts: [Source: UInt64] = [:]

    package init() {}

    package mutating func add(_ count: UInt64, _ source: Source) {
        var source = source
        if counts[source] == nil, counts.count >= Self.sourcesMax { source.network = nil }
        if counts[source] == nil, counts.count >= 2 * Self.sourcesMax {
            source =
                counts.keys.first { $0.user == nil && $0.network == nil }
                ?? Source(time: source.time, user: nil, network: nil)
        }
        counts[source, default: 0] += count
    }

    /// Removes and returns the counts whose minute has ended.
    package mutating func take(at now: WallTime) -> [Source: UInt64] {
        let expired = counts.filter {
            $0.key.time.adding(milliseconds: CountLoginFailures.minute) <= now
        }
        for source in expired.keys { counts[source] = nil }
        return expired
    }
}
