/// The ranges of a room's timeline that one user may read.
///
/// It is built from two short histories: the changes to the room's `m.room.history_visibility` and
/// to the user's membership. A position is any number that identifies one event and increases along
/// the timeline. Both histories are merged into ranges of readable positions, so checking an event
/// is one binary search and pagination can skip hidden events.
///
/// The two special cases of the specification are handled automatically. The event at the position
/// of a change *is* the visibility event or the user's own member event, and it is readable if the
/// state before or after it allows that.
///
/// Unlike in the specification, a banned user loses the shared history that a later join had opened.
/// Synapse does the same, so an import shows a banned user nothing new.
///
/// The ranges determine only which events are readable. Use `mayEnter` to check whether the user
/// may access the room at all.
package struct VisibilityTimeline: Equatable, Sendable {
    /// A change in either history. `value` applies after the event at `position`.
    package struct Change<Value: Equatable & Sendable>: Equatable, Sendable {
        package let position: UInt64
        package let value: Value

        @inlinable package init(at position: UInt64, _ value: Value) {
            self.position = position
            self.value = value
        }
    }

    /// The readable positions, as ascending and non-adjacent ranges.
    package let readable: [ClosedRange<UInt64>]
    /// Whether the user ever joined.
    package let hasEverJoined: Bool
    /// The user's membership after the last change.
    package let membership: Membership
    /// The room's setting after the last change.
    package let visibility: HistoryVisibility

    /// - Parameter visibility: The room's settings in ascending order of position. `shared` applies
    ///   before the first.
    /// - Parameter membership: The user's memberships in ascending order of position. `leave`
    ///   applies before the first. Empty if the user never had a membership.
    package init(
        visibility: [Change<HistoryVisibility>],
        membership: [Change<Membership>]
    ) {
        precondition(
            isAscending(visibility) && isAscending(membership),
            "the visibility or membership history is not sorted"
        )
        self.visibility = visibility.last?.value ?? .shared
        self.membership = membership.last?.value ?? .leave
        // The last join decides rule 3, because the user "joined later" for every event before it.
        let lastJoin = membership.last { $0.value == .join }?.position
        hasEverJoined = lastJoin != nil
        let sharedUntil = self.membership == .ban ? 0 : lastJoin ?? 0

        var ranges = RangeCollector()
        var setting = HistoryVisibility.shared
        var currentMembership = Membership.leave
        var settings = visibility[...]
        var membershipChanges = membership[...]
        var cursor: UInt64 = 0
        func permits(
            _ setting: HistoryVisibility,
            _ currentMembership: Membership,
            _ at: UInt64
        ) -> Bool {
            setting.permits(membership: currentMembership, joinsLater: at < sharedUntil)
        }
        // The result is constant between two changes, because `joinsLater` also changes only at one
        // of them.
        while let next = minimum(settings.first?.position, membershipChanges.first?.position) {
            if cursor < next, permits(setting, currentMembership, cursor) {
                ranges.add(cursor...next - 1)
            }
            let (settingBefore, membershipBefore) = (setting, currentMembership)
            if let change = settings.first, change.position == next {
                setting = change.value
                settings.removeFirst()
            }
            if let change = membershipChanges.first, change.position == next {
                currentMembership = change.value
                membershipChanges.removeFirst()
            }
            if permits(settingBefore, membershipBefore, next)
                || permits(setting, currentMembership, next)
            {
                ranges.add(next...next)
            }
            guard next < .max else {
                readable = ranges.ranges
                return
            }
            cursor = next + 1
        }
        if permits(setting, currentMembership, cursor) { ranges.add(cursor...UInt64.max) }
        readable = ranges.ranges
    }

    /// Whether the user may request events of this room. This is true for current and former
    /// members, and for all users while the room is world-readable. An invitation alone gives no
    /// access.
    package var mayEnter: Bool { hasEverJoined || visibility == .worldReadable }

    /// Whether the event at `position` may be read.
    package func permits(_ position: UInt64) -> Bool {
        let index = firstRange(endingAtOrAfter: position)
        return index < readable.count && readable[index].lowerBound <= position
    }

    /// Returns the lowest readable position at or after `position`.
    package func firstReadable(atOrAfter position: UInt64) -> UInt64? {
        let index = firstRange(endingAtOrAfter: position)
        guard index < readable.count else { return nil }
        return max(position, readable[index].lowerBound)
    }

    /// Returns the highest readable position at or before `position`.
    package func lastReadable(atOrBefore position: UInt64) -> UInt64? {
        let index = firstRange(endingAtOrAfter: position)
        if index < readable.count, readable[index].lowerBound <= position { return position }
        return index > 0 ? readable[index - 1].upperBound : nil
    }

    private func firstRange(endingAtOrAfter position: UInt64) -> Int {
        var low = 0
        var high = readable.count
        while low < high {
            let middle = (low + high) / 2
            if readable[middle].upperBound < position { low = middle + 1 } else { high = middle }
        }
        return low
    }
}

/// A collector that merges adjacent ranges. Ranges must be added in ascending order.
private struct RangeCollector {
    var ranges: [ClosedRange<UInt64>] = []

    mutating func add(_ range: ClosedRange<UInt64>) {
        if let last = ranges.last, last.upperBound + 1 == range.lowerBound {
            ranges[ranges.count - 1] = last.lowerBound...range.upperBound
        } else {
            ranges.append(range)
        }
    }
}

private func isAscending<Value>(_ changes: [VisibilityTimeline.Change<Value>]) -> Bool {
    zip(changes, changes.dropFirst()).allSatisfy { $0.position < $1.position }
}

private func minimum(_ a: UInt64?, _ b: UInt64?) -> UInt64? {
    guard let a, let b else { return a ?? b }
    return min(a, b)
}
