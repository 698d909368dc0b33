import Primitives
import Sync
import Synchronization

/// A cache of parsed filters. Stored filters never change, so entries do not become stale.
final class FilterCache: Sendable {
    struct Key: Hashable {
        /// The filter's JSON text or its ID.
        let text: ByteString
        /// The user who owns the filter ID. It is empty for an inline filter, and `*` for the text
        /// of a stored filter.
        let owner: ByteString
        let stateForm: StateForm

        fileprivate func shared(text: ByteString) -> Key {
            Key(text: text, owner: "*", stateForm: stateForm)
        }
    }

    private struct State {
        var filters: CostBoundedCache<Key, SharedFilter>
        /// The text of the filter for each shared filter ID.
        var texts: CostBoundedCache<Key, ByteString>
    }

    private let state: Mutex<State>

    /// - Parameter bytes: The approximate memory limit.
    init(bytes: Int) {
        state = Mutex(
            State(
                // The minimum is enough for a filter of 64 KiB.
                filters: CostBoundedCache(max: max(4 << 20, bytes / 4)),
                texts: CostBoundedCache(max: bytes / 4 * 3)
            )
        )
    }

    func find(_ key: Key) -> SharedFilter? {
        state.withLock { state in
            state.filters.find(state.texts.find(key).map(key.shared) ?? key)
        }
    }

    func keep(_ filter: SharedFilter, _ key: Key) {
        state.withLock { $0.filters.keep(filter, key, cost: parsedCost(filter.bytes)) }
    }

    /// Records the text of a filter ID, and returns the key for all stored filters with this text.
    ///
    /// Each user's client stores its own copy of a filter. Identical filters share one instance, so
    /// that a user needs little memory here and shares cached output with other users.
    func share(_ key: Key, text: String) -> Key {
        state.withLock { $0.texts.keep(ByteString(text), key, cost: 192 + text.utf8.count) }
        return key.shared(text: ByteString(text))
    }

    func removeAll() {
        state.withLock {
            $0.filters.removeAll()
            $0.texts.removeAll()
        }
    }
}
