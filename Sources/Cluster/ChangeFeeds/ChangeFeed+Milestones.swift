package import Primitives

/// A handle for cancelling a wait until this node has applied given log positions.
package struct FeedMilestone: Sendable, Hashable {
    let serial: UInt64
}

extension ChangeFeed {
    struct Milestone {
        /// The array indexes of the partitions that have not yet reached their positions.
        var missing: [Int]
        let wake: Wake
    }

    /// Calls `wake` at most once, through the feed's dispatcher, when each partition has been
    /// published up to its index. Returns nil if all of them already have been.
    package func whenPublished(
        _ positions: some Sequence<(partition: PartitionID, index: LogIndex)>,
        _ wake: @escaping Wake
    ) -> FeedMilestone? {
        state.withLock { state in
            let missing = positions.filter { state.published($0.partition) ?? .zero < $0.index }
            guard !missing.isEmpty else { return nil }
            state.milestoneSerial += 1
            let serial = state.milestoneSerial
            for each in missing {
                state.awaited[each.partition.feedIndex, default: [:]][serial] = each.index
            }
            state.milestones[serial] = Milestone(
                missing: missing.map { $0.partition.feedIndex },
                wake: wake
            )
            return FeedMilestone(serial: serial)
        }
    }

    /// Cancels a wait. Returns false if the waiter has already been woken.
    package func cancel(_ milestone: FeedMilestone) -> Bool {
        state.withLock { state in
            guard let known = state.milestones.removeValue(forKey: milestone.serial) else {
                return false
            }
            for arrayIndex in known.missing { state.removeWait(milestone.serial, at: arrayIndex) }
            return true
        }
    }
}

extension ChangeFeed.State {
    /// Wakes, in registration order, the waiters for which this partition's new position was the
    /// last one missing.
    mutating func wakeMilestones(_ partition: PartitionID, _ woken: inout [ChangeFeed.Wake]) {
        let arrayIndex = partition.feedIndex
        guard !awaited.isEmpty, let waiting = awaited[arrayIndex] else { return }
        let published = positions[arrayIndex]
        for serial in waiting.filter({ $0.value <= published }).keys.sorted() {
            removeWait(serial, at: arrayIndex)
            milestones[serial]!.missing.removeAll { $0 == arrayIndex }
            guard milestones[serial]!.missing.isEmpty else { continue }
            woken.append(milestones.removeValue(forKey: serial)!.wake)
        }
    }

    fileprivate mutating func removeWait(_ serial: UInt64, at arrayIndex: Int) {
        awaited[arrayIndex]?[serial] = nil
        if awaited[arrayIndex]?.isEmpty == true { awaited[arrayIndex] = nil }
    }
}
