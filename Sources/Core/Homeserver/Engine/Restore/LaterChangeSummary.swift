package import Primitives

/// The numbers of later changes by kind, actor and outcome.
package struct LaterChangeSummary: Sendable {
    /// What a restore does with a change.
    package enum Outcome: String, CaseIterable, Sendable {
        case kept
        /// A deactivation becomes a lock.
        case locked
        /// Only the restrictions that the change adds are kept.
        case narrowed
        case undone
        /// The change is undone at the administrator's request.
        case discarded
    }

    /// The changes that have the same kind, actor and outcome.
    package struct Group: Sendable {
        /// The earliest change.
        package var first: LaterChange
        package var outcome: Outcome
        package var count = 0
        /// Up to `subjectsMax` of the subjects.
        package var subjects: [ByteString] = []
    }

    /// The maximum number of subjects that a group names.
    package static let subjectsMax = 100

    private struct Key: Hashable {
        var kind: LaterChange.Kind
        var actor: ByteString?
        var outcome: Outcome
    }

    private var groupsByKey: [Key: Group] = [:]

    package init() {}

    /// Counts a change.
    package mutating func record(_ change: LaterChange, _ outcome: Outcome) {
        let key = Key(kind: change.kind, actor: change.actor, outcome: outcome)
        var group = groupsByKey.removeValue(forKey: key) ?? Group(first: change, outcome: outcome)
        group.count += 1
        if change.time < group.first.time { group.first = change }
        if let subject = change.subject, group.subjects.count < Self.subjectsMax,
            !group.subjects.contains(subject)
        {
            group.subjects.append(subject)
        }
        groupsByKey[key] = group
    }

    /// The groups in the order of their kinds. Within a kind, the largest group is first.
    package var groups: [Group] {
        func rank(_ group: Group) -> (Int, String, String) {
            (-group.count, group.first.actor?.raw ?? "", group.outcome.rawValue)
        }
        let sorted = groupsByKey.values.sorted { rank($0) < rank($1) }
        return LaterChange.Kind.allCases.flatMap { kind in sorted.filter { $0.first.kind == kind } }
    }
}
