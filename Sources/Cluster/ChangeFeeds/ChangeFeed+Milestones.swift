package import Primitives
import Synchronization

/// Somebody who waits until this node has applied what they know of already, to be given up again.
package struct FeedMilestone: Sendable, Hashable {
    let serial: UInt64
}

extension ChangeFeed {
    struct Milestone {
        /// Places of the partitions that are not there yet.
        var missing: [Int]
        let wake: Wake
    }

    /// Calls back, with others through the feed's hand-over, once each of these partitions was published
    /// up to its index: at most once. Nil when they are by now.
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
                state.awaited[each.partition.feedPlace, default: [:]][serial] = each.index
            }
            state.milestones[serial] = Milestone(
                missing: missing.map { $0.partition.feedPlace },
                wake: wake
            )
            return FeedMilestone(serial: serial)
        }
    }

    /// Takes a wait back. False when it was woken already.
    package func giveUp(_ milestone: FeedMilestone) -> Bool {
        state.withLock { state in
            guard let known = state.milestones.removeValue(forKey: milestone.serial) else {
                return false
            }
            for place in known.missing { state.forget(milestone.serial, at: place) }
            return true
        }
    }
}

extension ChangeFeed.State {
    /// A partition was published further: whoever waited for nothing else is woken, in the order they came.
    mutating func pass(_ partition: PartitionID, _ woken: inout [ChangeFeed.Wake]) {
        let place = partition.feedPlace
        guard !awaited.isEmpty, let waiting = awaited[place] else { return }
        let published = positions[place]
        for serial in waiting.filter({ $0.value <= published }).keys.sorted() {
            forget(serial, at: place)
            milestones[serial]!.missing.removeAll { $0 == place }
            guard milestones[serial]!.missing.isEmpty else { continue }
            woken.append(milestones.removeValue(forKey: serial)!.wake)
        }
    }

    fileprivate mutating func forget(_ serial: UInt64, at place: Int) {
        awaited[place]?[serial] = nil
        if awaited[place]?.isEmpty == true { awaited[place] = nil }
    }
}
