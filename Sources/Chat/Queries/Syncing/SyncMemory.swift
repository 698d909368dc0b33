import MatrixModel
import Synchronization

/// A node's memory budget for the sync responses that are being built.
///
/// The first bytes of each response are not counted, so large syncs cannot make small ones fail. A
/// finished response counts against the response budget of the HTTP service instead.
final class SyncMemory: Sendable {
    /// The part of the budget that one sync pass holds. It is released on deinitialisation.
    final class Reservation: Sendable {
        private let memory: SyncMemory
        /// The current size of the response, and the bytes taken from the budget.
        private let bytes = Mutex((size: 0, taken: 0))

        fileprivate init(_ memory: SyncMemory) { self.memory = memory }

        deinit { memory.taken.subtract(bytes.withLock { $0.taken }, ordering: .relaxed) }

        /// Counts events that were read for the current room and are not serialised yet.
        func add(_ count: Int) throws(MatrixError) {
            try resize(to: bytes.withLock { $0.size } + count)
        }

        /// Sets the size of the response.
        ///
        /// - Throws: Status 413 if the response alone exceeds the budget, and status 503 if other
        ///   syncs hold the rest of it.
        func resize(to size: Int) throws(MatrixError) {
            guard size < memory.bytesMax else {
                throw .tooLarge(
                    "The sync response is too large. Request fewer rooms or less state, "
                        + "or enable lazy loading of members."
                )
            }
            let growth = bytes.withLock { bytes in
                let growth = max(0, size - memory.uncountedBytes - bytes.taken)
                bytes = (size, bytes.taken + growth)
                return growth
            }
            guard growth > 0,
                memory.taken.add(growth, ordering: .relaxed).newValue > memory.bytesMax
            else { return }
            throw MatrixError(
                .unknown,
                "This server node is building other large sync responses. Try again.",
                status: 503
            )
        }
    }

    private let bytesMax: Int
    private let uncountedBytes: Int
    private let taken = Atomic(0)

    init(_ settings: ReadSettings) {
        bytesMax = settings.syncBytesHardMax
        uncountedBytes = settings.syncBytesMax
    }

    func reservation() -> Reservation { Reservation(self) }
}
