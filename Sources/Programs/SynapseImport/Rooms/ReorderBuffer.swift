import MatrixModel
import Primitives

/// A bounded queue that moves a message ahead of the events that overtook it in a fork.
///
/// Synapse derives the readers of a message from its own branch, and paginates by depth. In stream
/// order, a user who joined concurrently could read the message, and a stored pagination token could
/// skip it. State events keep their order. `VisibilityGuard` protects the events that cannot move.
struct ReorderBuffer {
    /// The number of events that a message can always move past.
    private static let windowEvents = 256

    private var events: [Event] = []
    private var ids: Set<EventID> = []

    /// Adds the next event in stream order, and returns the events whose place is now final.
    mutating func add(_ event: Event) -> [Event] {
        var event = event
        let index = earlierIndex(for: event)
        if let index { event.order = events[index - 1].order }
        events.insert(event, at: index ?? events.count)
        ids.insert(event.id)
        return events.count < 2 * Self.windowEvents ? [] : remove(keeping: Self.windowEvents)
    }

    /// Removes and returns all but the newest `count` events.
    mutating func remove(keeping count: Int) -> [Event] {
        let removed = Array(events.dropLast(count))
        events.removeFirst(removed.count)
        ids.subtract(removed.map(\.id))
        return removed
    }

    private func earlierIndex(for event: Event) -> Int? {
        guard event.slot == nil, !event.parents.isEmpty, ids.isSuperset(of: event.parents)
        else { return nil }
        let required = event.parents + [event.redacts, event.relatesTo].compactMap { $0 }
        // A former member must not gain a message that Synapse stored after the departure.
        let bound = events.lastIndex {
            $0.isOutlier || required.contains($0.id) || ["leave", "ban"].contains($0.membership)
        }
        guard let bound else { return nil }
        // A corrective event has no parents, and belongs to no branch.
        return events[(bound + 1)...].firstIndex {
            !$0.parents.isEmpty && ($0.slot != nil || $0.depth > event.depth)
        }
    }
}
