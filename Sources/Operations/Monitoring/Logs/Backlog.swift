import Synchronization

/// A bounded queue between threads that must not block and one writer that may. It drops and counts
/// new items while it is full.
package final class Backlog<Item: Sendable>: Sendable {
    private struct State {
        var items: [Item] = []
        /// The total size of `items` and of the items that are being written.
        var size = 0
        var dropped = 0
    }

    private let state = Mutex(State())

    package init() {}

    /// The number of items that have been dropped.
    package var dropped: Int { state.withLock { $0.dropped } }

    /// Adds an item, or drops it if the total size would exceed `limit`.
    package func add(_ item: Item, size: Int = 1, limit: Int) {
        state.withLock { state in
            guard state.size + size <= limit else { return state.dropped += 1 }
            state.items.append(item)
            state.size += size
        }
    }

    /// Passes all items to `write`, oldest first. If `write` throws, they remain in the queue.
    /// Calls must not overlap.
    package func drain(_ write: ([Item]) throws -> Void) rethrows {
        let (items, size) = state.withLock { state in
            defer { state.items = [] }
            return (state.items, state.size)
        }
        do { try write(items) } catch {
            state.withLock { $0.items = items + $0.items }
            throw error
        }
        state.withLock { $0.size -= size }
    }
}
