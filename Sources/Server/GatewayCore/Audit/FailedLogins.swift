import Homeserver
package import MatrixModel
package import Primitives

/// Counts failed logins until their minute is over. However many strangers try, from wherever, this stays small, and so
/// does the record: first networks are left out, then accounts. The number never is.
package struct FailedLogins: Sendable {
    package struct Source: Hashable, Sendable {
        /// When the minute began.
        package var time: WallTime
        package var user: UserID?
        package var network: String?

        package init(time: WallTime, user: UserID?, network: String?) {
            self.time = time
            self.user = user
            self.network = network
        }
    }

    /// Told apart by network, and as many more by account.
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

    /// Those whose minute is over.
    package mutating func take(at now: WallTime) -> [Source: UInt64] {
        let over = counts.filter { $0.key.time.adding(milliseconds: CountFailures.minute) <= now }
        for source in over.keys { counts[source] = nil }
        return over
    }
}
