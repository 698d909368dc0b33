import Dispatch
import KeyValue
import RocksKeyValue
import Synchronization

/// A background check that verifies every table file of the `state` database, so that corrupt rows
/// are never served.
final class StateStoreCheck: Sendable {
    private let found = Mutex<StoreError?>(nil)
    private let work = DispatchGroup()

    /// Starts the check immediately.
    init(of state: RocksKeyValueStore) {
        DispatchQueue.global().async(group: work) { [self] in
            do throws(StoreError) { try state.verifyChecksums() } catch {
                found.withLock { $0 = error }
            }
        }
    }

    /// Waits for the check and returns the error that it found, if any.
    func result() -> StoreError? {
        work.wait()
        return found.withLock { $0 }
    }
}
