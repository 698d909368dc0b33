import Primitives
import Synchronization

/// An in-memory index over the partitions that are in service, for lists that need a total or an
/// order across partitions.
///
/// The first use loads all entries. Later uses read only the entries that the change feed has
/// reported since. The feed reports a change before a read barrier or a write completes, so the
/// index contains at least what the caller's barrier has waited for.
final class FeedIndex<ID: Hashable & Sendable, Entry: Sendable>: Sendable {
    private struct State {
        /// Nil before the first use and during an update.
        var entries: [ID: Entry]?
        var partitions: [PartitionID] = []
        /// The changes since the last update began, or nil if they are unknown.
        var changed: Set<ID>?
    }

    private let entriesMax: Int
    private let state = Mutex(State())
    /// The lock that serialises updates. The change feed never waits for it.
    private let updating = Mutex(())

    /// - Parameter max: The number of entries above which every use loads the index again.
    init(max: Int) { entriesMax = max }

    /// Returns the current entries.
    ///
    /// - Parameter reloading: Reads the entry of an ID that was passed to `invalidate`.
    /// - Parameter load: Reads all entries.
    func entries(
        _ service: ReadService,
        reloading: (ID, ReadView) throws -> Entry? = { _, _ in nil },
        load: (ReadView) throws -> [ID: Entry]
    ) throws -> [ID: Entry] {
        try updating.withLock { _ in
            var taken = state.withLock { state in
                defer { state = State(changed: []) }
                return state
            }
            // A view that is created now contains all changes that were reported.
            let view = service.view()
            var entries: [ID: Entry]
            if taken.partitions == view.served, let known = taken.entries.take() {
                entries = known
                for id in taken.changed ?? [] { entries[id] = try reloading(id, view) }
            } else {
                entries = try load(view)
            }
            state.withLock { [entries] state in
                guard state.changed != nil, entries.count <= entriesMax else { return }
                (state.entries, state.partitions) = (entries, view.served)
            }
            return entries
        }
    }

    func invalidate(_ id: ID) {
        state.withLock { state in
            state.changed?.insert(id)
            if state.changed?.count ?? 0 > entriesMax { state = State() }
        }
    }

    func removeAll() { state.withLock { $0 = State() } }
}
