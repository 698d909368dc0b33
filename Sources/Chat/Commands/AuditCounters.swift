package import Homeserver
package import MatrixModel
package import Primitives

/// Bounded counters that aggregate frequent events, such as failed logins, per minute for the audit
/// log.
///
/// Memory use and audit log growth stay bounded for any number of attackers: the counters first
/// drop the network from new sources and then the account. The total count is always preserved.
/// Each action and outcome has its own bound, so a flood of one kind does not hide the others.
package struct AuditCounters: Sendable {
    /// The key by which events are aggregated.
    package struct Source: Hashable, Sendable {
        /// The start of the minute.
        package var time: WallTime
        package var user: UserID?
        package var network: String?
        /// The action, the outcome and the details, which must come from a small fixed set.
        package var event: AuditEvent

        package init(time: WallTime, user: UserID?, network: String?, event: AuditEvent) {
            self.time = time
            self.user = user
            self.network = network
            self.event = event
        }
    }

    private struct Kind: Hashable, Sendable {
        let action: String
        let outcome: AuditEvent.Outcome
    }

    private struct Counter: Sendable {
        var unreported: UInt64 = 0
        var isNew = true
    }

    /// The number of sources that are distinguished by network. The same number again are
    /// distinguished by account only.
    package static let sourcesMax = 50

    private var counters: [Kind: [Source: Counter]] = [:]

    package init() {}

    package mutating func add(_ count: UInt64, _ source: Source) {
        let kind = Kind(action: source.event.action, outcome: source.event.outcome)
        var known = counters.removeValue(forKey: kind) ?? [:]
        var source = source
        if known[source] == nil, known.count >= Self.sourcesMax { source.network = nil }
        if known[source] == nil, known.count >= 2 * Self.sourcesMax {
            source.user = nil
            source =
                known.keys.first { $0.user == nil && $0.network == nil && $0.event == source.event }
                ?? source
        }
        known[source, default: Counter()].unreported += count
        counters[kind] = known
    }

    /// Removes and returns the counts that are due. The first count of a source is due at once, so
    /// that a crash can lose only repetitions. Later counts are due when their minute has ended.
    package mutating func take(at now: WallTime) -> [Source: UInt64] {
        var due: [Source: UInt64] = [:]
        for (kind, known) in counters {
            for (source, counter) in known {
                let hasEnded = source.time.adding(milliseconds: CountAuditEvents.minute) <= now
                guard hasEnded || counter.isNew else { continue }
                if counter.unreported > 0 { due[source] = counter.unreported }
                counters[kind]?[source] = hasEnded ? nil : Counter(isNew: false)
            }
        }
        return due
    }
}
