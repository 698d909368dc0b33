package import Platform
import Synchronization

/// The reads and writes of a store and its views since the store was opened.
package final class StoreCounters: Sendable {
    /// The reads of one origin.
    package final class Reads: Sendable {
        fileprivate let getCount = Atomic(0)
        fileprivate let scanCount = Atomic(0)
        fileprivate let rowCount = Atomic(0)

        /// The number of keys that were looked up.
        package var gets: Int { getCount.load(ordering: .relaxed) }
        /// The number of key ranges that were scanned.
        package var scans: Int { scanCount.load(ordering: .relaxed) }
        /// The number of rows that the scans visited.
        package var scannedRows: Int { rowCount.load(ordering: .relaxed) }
    }

    private let traffic = Reads()
    private let periodic = Reads()
    private let byteCount = Atomic(0)

    /// The size of all write batches. It excludes flushes and compactions.
    package var writtenBytes: Int { byteCount.load(ordering: .relaxed) }

    /// Returns the counters for the reads of one origin.
    package func reads(_ origin: WorkOrigin) -> Reads {
        switch origin {
        case .traffic: traffic
        case .periodic: periodic
        }
    }

    func countGets(_ keys: Int) {
        let reads = reads(WorkOrigin.current.get())
        reads.getCount.wrappingAdd(keys, ordering: .relaxed)
    }

    func countScan(rows: Int) {
        let reads = reads(WorkOrigin.current.get())
        reads.scanCount.wrappingAdd(1, ordering: .relaxed)
        reads.rowCount.wrappingAdd(rows, ordering: .relaxed)
    }

    func countWrite(bytes: Int) { byteCount.wrappingAdd(bytes, ordering: .relaxed) }
}
