import Dispatch
import KeyValue
import RocksKeyValue
import Synchronization

/// A writer that stores one batch in the background while its caller prepares the next one.
final class BackgroundWriter: Sendable {
    private let store: RocksKeyValueStore
    private let queue = DispatchQueue(label: "restore-write")
    private let failure = Mutex<(any Error)?>(nil)

    init(_ store: RocksKeyValueStore) { self.store = store }

    /// Waits for the previous batch and starts writing this one.
    func write(_ batch: WriteBatch) throws {
        try wait()
        queue.async { [self] in
            do { try store.write(batch, sync: false) } catch { failure.withLock { $0 = error } }
        }
    }

    /// Waits until all batches are written. Throws if a write has failed.
    func wait() throws {
        queue.sync {}
        if let error = failure.withLock({ $0 }) { throw error }
    }
}
