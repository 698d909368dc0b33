import Primitives
import Synchronization

/// A cache of values that are each derived from the rows of one partition, bounded by bytes.
///
/// Nothing is invalidated. Each value has the log index up to which it contains all changes, and a
/// reader compares that index with the last change that the change feed reports.
final class IndexedCache<Key: Hashable & Sendable, Value: Sendable>: Sendable {
    struct Entry: Sendable {
        let value: Value
        /// The log index up to which the value contains all changes.
        let index: LogIndex
        /// The approximate memory size in bytes.
        let cost: Int
    }

    private struct State: Sendable {
        var entries: CostBoundedCache<Key, Entry>
        /// The number of calls of `removeAll`. A value that was begun before one is not cached.
        var epoch = 0
    }

    private let state: Mutex<State>

    init(bytes: Int) { state = Mutex(State(entries: CostBoundedCache(max: bytes))) }

    /// Returns a value that contains the changes up to `lastChange`, or nil if `load` returns nil.
    ///
    /// - Parameter view: A view that must not block throws `WouldBlock` instead of calling `load`.
    /// - Parameter isUsable: A further condition for a cached value.
    /// - Parameter load: Reads the value. It receives the outdated entry, if that is usable.
    func value(
        for key: Key,
        asOf lastChange: LogIndex,
        in view: ReadView,
        where isUsable: (Value) -> Bool = { _ in true },
        load: (_ outdated: Entry?) throws -> Entry?
    ) throws -> Value? {
        let (found, epoch) = state.withLock { ($0.entries.find(key), $0.epoch) }
        let known = found.flatMap { isUsable($0.value) ? $0 : nil }
        if let known, lastChange <= known.index { return known.value }
        guard view.eventLoopBudget == nil else { throw WouldBlock() }
        guard let loaded = try load(known) else { return nil }
        guard !view.predatesReplacement else { return loaded.value }
        state.withLock { state in
            guard state.epoch == epoch, state.entries.find(key)?.index ?? .zero <= loaded.index
            else { return }
            state.entries.keep(loaded, key, cost: loaded.cost)
        }
        return loaded.value
    }

    func removeAll() {
        state.withLock {
            $0.entries.removeAll()
            $0.epoch += 1
        }
    }
}
