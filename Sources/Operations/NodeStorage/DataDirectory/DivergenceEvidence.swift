import Encryption
import Glibc
package import Logging
import Observability
package import Partitions
import Platform
package import Primitives
import Projections
import RaftSnapshots
import Synchronization

/// The files in the data directory that describe diverged replicas, for a bug report.
///
/// Each partition has at most two files: one for the last difference from another node, and one
/// for the last replica that this node discarded. The files contain no keys or values.
package final class DivergenceEvidence: Sendable {
    private static let prefix = "divergence-"
    private static let discardedSuffix = "-discarded"

    private let directory: String
    private let version: String
    private let logger: Logger
    private let discards = Mutex<(count: Int, times: [String: WallTime])>((0, [:]))

    /// Reads the times of the existing files.
    ///
    /// - Parameter version: The release that this node runs.
    package init(directory: String, version: String, logger: Logger) {
        self.directory = directory
        self.version = version
        self.logger = logger
        for name in (try? fileNames(in: directory)) ?? []
        where name.hasPrefix(Self.prefix) && name.hasSuffix(Self.discardedSuffix) {
            var status = stat()
            guard lstat("\(directory)/\(name)", &status) == 0 else { continue }
            let seconds = UInt64(UInt32(clamping: status.st_mtim.tv_sec))
            discards.withLock { $0.times[name] = WallTime(milliseconds: seconds * 1_000) }
        }
    }

    /// The number of replicas that this process has discarded.
    package var discardCount: Int { discards.withLock { $0.count } }

    /// Returns the name of the file for the replica that was discarded last, if that happened
    /// after `time`.
    package func lastDiscard(after time: WallTime) -> String? {
        discards.withLock { $0.times.filter { $0.value > time }.max { $0.value < $1.value }?.key }
    }

    /// Logs a divergence and stores its evidence durably. A failed write does not stop the repair.
    package func record(_ found: Divergence) {
        let isDiscarded = found.counterpart == .majority
        let name = "\(Self.prefix)\(found.partition)\(isDiscarded ? Self.discardedSuffix : "")"
        let (partition, index) = (LogValue(found.partition.description), LogValue(found.index.raw))
        if isDiscarded {
            logger.log(
                .critical,
                "replica differs from the majority; replacing it",
                [.code: LogValue(.logDiverged), .partition: partition, .index: index]
            )
            SearchIndexService.invalidate(in: directory)
            discards.withLock {
                $0.count += 1
                $0.times[name] = WallTime.now
            }
        } else {
            logger.log(.warning, "replica digests differ", [.partition: partition, .index: index])
        }
        do { try replaceFile(Array(text(of: found).utf8), at: "\(directory)/\(name)") } catch {
            logger.log(.error, "cannot store divergence evidence", [.reason: LogValue("\(error)")])
        }
    }

    private func text(of found: Divergence) -> String {
        var source = "majority"
        if case .node(let node) = found.counterpart { source = "node-\(node)" }
        var text = """
            divergence 1
            release \(version)
            partition \(found.partition)
            index \(found.index)
            digest \(found.digest)
            other \(source) \(found.otherDigest)

            """
        for summary in found.tables {
            let name = Table(rawValue: summary.table).map { "\($0)" } ?? "\(summary.table)"
            text += "table \(name) \(summary.rowCount) \(summary.checksum)\n"
        }
        return text
    }
}
