import Primitives

/// The lock-protected state of a `MemoryKeyValueStore`: the live rows, and the data that would
/// survive a crash.
struct MemoryContents: Sendable {
    var live: MemoryState
    var disk: MemoryDisk
    var checkpoints: [String: MemoryState] = [:]
    var tables: [String: SortedRows] = [:]
    var statistics = MemoryKeyValueStore.Statistics()
    var generator: SeededGenerator
    var outages: [Outage] = []
    var isClosed = false

    /// An injected fault that makes certain operations fail after a number of successes.
    struct Outage: Sendable {
        let operations: MemoryKeyValueStore.DiskOperations
        let error: StoreError
        var successesLeft: Int
    }

    init(live: MemoryState, seed: UInt64) {
        self.live = live
        disk = MemoryDisk(live)
        generator = SeededGenerator(seed: seed)
    }

    mutating func flush() {
        disk.flush(live)
        statistics.flushes += 1
    }

    mutating func crash(_ crash: MemoryKeyValueStore.Crash) {
        live = disk.recovered(after: crash)
        disk = MemoryDisk(live)
        outages = []
        isClosed = false
    }

    /// Counts an operation. If it must fail, returns the error and whether this is the first
    /// failure.
    mutating func outage(
        of operation: MemoryKeyValueStore.DiskOperations
    ) -> (error: StoreError, isFirst: Bool)? {
        for index in outages.indices where outages[index].operations.contains(operation) {
            outages[index].successesLeft -= 1
            if outages[index].successesLeft < 0 {
                return (outages[index].error, outages[index].successesLeft == -1)
            }
        }
        return nil
    }
}
