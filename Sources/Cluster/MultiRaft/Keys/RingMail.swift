package import Encryption
package import Primitives
import Raft

/// Which letters about its ring a node owes the other members of the key partition. Each of them is
/// to know what this ring holds, and this node what theirs do; a letter goes again until both is
/// so.
package struct RingMail: Sendable {
    private struct Contact: Sendable {
        /// This node's newest report that the other is known to have.
        var confirmed = RingReport.Edition.none
        var awaitsAnswer = false
        /// The last letter: which report it brought, and when it went.
        var told = RingReport.Edition.none
        var toldAt = MonotonicTime.zero
    }

    /// In nanoseconds.
    package static let repeatAfter: UInt64 = 2_000_000_000

    private var contacts: [ReplicaID: Contact] = [:]
    /// When a letter is to go again, by the clock that `letters` is told; nil while everybody knows
    /// all.
    package private(set) var due: MonotonicTime?

    package init() {}

    package mutating func note(_ letter: RingLetter) {
        contacts[letter.from, default: Contact()].confirmed = letter.heard
        if letter.wantsAnswer { contacts[letter.from]?.awaitsAnswer = true }
    }

    /// What is to be sent now, in order of the members.
    ///
    /// - Parameters:
    ///   - census: Has `own`'s report too.
    ///   - now: In nanoseconds, of a clock that only goes forward.
    package mutating func letters(
        from own: ReplicaID,
        _ ring: ClusterRing,
        _ census: RingCensus,
        now: MonotonicTime
    ) -> [RingLetter] {
        guard let news = census.report(of: own) else { return [] }
        let others = census.members.members.filter { $0 != own }
        contacts = contacts.filter { others.contains($0.key) }
        due = nil
        var letters: [RingLetter] = []
        for other in others {
            var contact = contacts[other] ?? Contact()
            let report = census.report(of: other)
            let lacksKeys = report.map { ring.holdsMore(than: $0) } ?? false
            let isSettled =
                report != nil && !lacksKeys && contact.confirmed == news.edition
            let isNews =
                contact.told != news.edition
                || now >= contact.toldAt.adding(nanoseconds: Self.repeatAfter)
            if contact.awaitsAnswer || !isSettled && isNews {
                letters.append(
                    RingLetter(
                        from: own,
                        to: other,
                        report: news,
                        heard: report?.edition ?? .none,
                        wantsAnswer: !isSettled,
                        handover: lacksKeys ? ring.handover : nil
                    )
                )
                contact.awaitsAnswer = false
                contact.told = news.edition
                contact.toldAt = now
            }
            if !isSettled {
                due = min(
                    due ?? .distantFuture,
                    contact.toldAt.adding(nanoseconds: Self.repeatAfter)
                )
            }
            contacts[other] = contact
        }
        return letters
    }
}
