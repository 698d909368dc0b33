import MatrixModel
package import Primitives

/// The erasures and revocations in log entries that an attacker may have written.
///
/// A restore applies only those that the administrator confirms, and only in a form that restricts
/// access. An attacker can forge actors, so a confirmation names the subject. The result depends
/// neither on the order of the entries nor on repetitions.
package struct UntrustedChanges: Sendable {
    /// The kinds that a restore can apply.
    package static let confirmableKinds: [LaterChange.Kind] = [
        .erasure, .purge, .deactivation, .lock, .credentials, .signOut, .role, .ipRules,
        .quarantine,
    ]
    /// The kinds that are only listed, because their facts can need keys that the restore lacks
    /// or, in the case of policies, contain unvalidated values.
    private static let manualKinds: [LaterChange.Kind] = [
        .email, .policy, .group, .integration, .hold, .ban, .removal, .redaction, .leave,
        .roomState,
    ]
    /// The maximum number of subjects of each kind, and of confirmed facts.
    private static let countMax = 100_000
    private static let subjectBytesMax = 255

    /// The number of objects that were corrupt.
    package var unreadableCount = 0
    /// The reason why changes may be missing, if there is one.
    package var searchError: String?
    /// The confirmations that no change has matched.
    package private(set) var unusedConfirmations: Set<LaterChange.Selector>

    private let confirmations: [LaterChange.Selector]
    private var earliest: [LaterChange.Kind: [ByteString?: LaterChange]] = [:]
    private var confirmed: [Fact: (clock: HybridTimestamp, partition: PartitionID)] = [:]

    /// - Parameter confirmations: Selectors that name a subject in place of the actor.
    package init(confirming confirmations: [LaterChange.Selector]) {
        self.confirmations = confirmations
        unusedConfirmations = Set(confirmations)
    }

    /// Processes a fact.
    package mutating func record(_ fact: Fact, at clock: HybridTimestamp, of partition: PartitionID)
    {
        guard let (kind, subject) = Self.restriction(in: fact) else { return }
        guard max(earliest[kind]?.count ?? 0, confirmed.count) < Self.countMax else {
            return searchError = "there are too many changes"
        }
        let time = min(clock.wallTime, earliest[kind]?[subject]?.time ?? .distantFuture)
        let change = LaterChange(kind, by: nil, of: subject, at: time)
        earliest[kind, default: [:]][subject] = change
        guard isConfirmed(change) else { return }
        unusedConfirmations.subtract(selectors(of: change))
        var kept = fact
        if [.erasure, .deactivation, .lock, .credentials].contains(kind) {
            // A restore turns a deactivation into a lock. The original fact could remove another
            // lock, or set the attacker's password.
            guard let user = UserID(subject?.raw ?? "") else { return }
            kept = .accountDeactivated(AccountDeactivated(userID: user, erased: kind == .erasure))
        } else if case .heldFileRetained(let file) = fact {
            // Forged details would make the file unreadable. A confirmed erasure retains it again.
            let purge = MediaRemoved(userID: file.userID, mediaIDs: [file.mediaID])
            kept = .mediaPurgeDeferred(MediaPurgeDeferred(purge))
        }
        let latest = max(clock, confirmed[kept]?.clock ?? .zero)
        let home = if case .lockRequested(let lock) = fact { lock.request.home } else { partition }
        confirmed[kept] = (latest, home)
    }

    private static func restriction(in fact: Fact) -> (LaterChange.Kind, ByteString?)? {
        guard let (kind, subject) = fact.laterChange,
            confirmableKinds.contains(kind) || manualKinds.contains(kind),
            (subject?.raw.utf8.count ?? 0) <= subjectBytesMax
        else { return nil }
        if case .accountLocked(let lock) = fact, lock.locks == lock.locks.permanent { return nil }
        if case .eventAppended(let state) = fact, kind == .roomState, RoomRule(state.event) == nil {
            return nil
        }
        return (kind, subject)
    }

    private func selectors(of change: LaterChange) -> [LaterChange.Selector] {
        confirmations.filter {
            $0.kind == change.kind && ($0.actor == nil || $0.actor == change.subject)
        }
    }

    /// Returns whether the restore applies a change.
    package func isConfirmed(_ change: LaterChange) -> Bool { !selectors(of: change).isEmpty }

    /// The earliest change of each kind and subject, ordered by kind and time.
    package var all: [LaterChange] {
        func rank(_ change: LaterChange) -> (WallTime, String) {
            (change.time, change.subject?.raw ?? "")
        }
        return LaterChange.Kind.allCases.flatMap { kind -> [LaterChange] in
            earliest[kind, default: [:]].values.sorted { rank($0) < rank($1) }
        }
    }

    /// Adds the confirmed changes to a restore, except for the purges, which it returns.
    package func apply(to changes: inout RestoredChanges) -> [PartitionID: [Fact]] {
        var purges: [PartitionID: [Fact]] = [:]
        for (fact, place) in confirmed.sorted(by: { $0.value.clock < $1.value.clock }) {
            if case .media = fact.restoreRule {
                purges[place.partition, default: []].append(fact)
            } else {
                changes.keep(confirmed: fact, of: place.partition)
            }
        }
        for change in all where change.kind == .erasure && isConfirmed(change) {
            if let subject = change.subject { changes.startErasure(of: subject, at: change.time) }
        }
        return purges
    }
}
