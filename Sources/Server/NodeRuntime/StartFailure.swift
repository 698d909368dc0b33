import Encryption
import KeyFiles
package import KeyValue
import LogFiles
import MessageLog
import MultiRaft
package import Partitions
import Primitives
import Projections
import RocksKeyValue

/// An error that prevents the node from starting, with a code from the error catalogue and an exit
/// status.
package struct StartFailure: Error, CustomStringConvertible {
    package var code: String
    package var exitStatus: Int32
    private var cause: String
    /// The recommended action, if it depends on whether other nodes have the data.
    private var remedy: String?

    package var message: String { remedy.map { "\(cause). \($0)" } ?? cause }
    package var description: String { "\(code): \(message)" }

    package init(_ code: String, _ cause: String, remedy: String? = nil, exitStatus: Int32) {
        self.code = code
        self.cause = cause
        self.remedy = remedy
        self.exitStatus = exitStatus
    }

    package init(_ error: any Error) {
        switch error {
        case let error as StartFailure: self = error
        case let error as KeyError:
            self.init(error.code.rawValue, error.fullMessage, exitStatus: error.exitStatus)
        case let error as SystemFailure: self.init("E-DISK-IO", "\(error)", exitStatus: 74)
        case let error as StoreError: self.init(error)
        case LogError.store(let error): self.init(error)
        case LogError.corrupt(let partition, let index, let why):
            self.init(
                "E-LOG-CORRUPT",
                "Log entry \(index) of partition \(partition) is corrupt: \(why)",
                remedy: Self.restoreRemedy,
                exitStatus: 74
            )
        case NodeError.logsLost(let findings): self.init(lost: findings)
        case NodeError.onlyVoterLost(let findings, copiesAt: let other):
            self.init(
                "E-CLUSTER-VOTER",
                "This node is the only voter, and it has lost acknowledged writes in "
                    + "\(findings.count) partitions. Node \(other) has replicas of them. Run "
                    + "`warbler cluster recover` on that node. Nothing was deleted on this node.",
                exitStatus: 74
            )
        case let error as LogCorruption: self.init(lost: error.findings, files: error.files)
        case let error as LogTableCorruption:
            self.init(
                "E-DISK-CORRUPT",
                "A table file of the log database is corrupt (\(error.error.message)). "
                    + "Nothing was changed",
                remedy: Self.restoreRemedy,
                exitStatus: 74
            )
        case let error as LogDatabaseMissing:
            self.init(
                "E-DISK-CORRUPT",
                "\(error.path)/CURRENT is missing, although this node has stored log "
                    + "entries there. Nothing was changed. Restore the original contents of the "
                    + "directory.",
                exitStatus: 74
            )
        case is DiskStalled:
            self.init(
                "E-DISK-STALLED",
                "A sync of the log did not complete within 20 seconds. Check the disk.",
                exitStatus: 74
            )
        case is SchedulerStalled:
            self.init(
                "E-NODE-STALLED",
                "The Raft scheduler thread has made no progress for 20 seconds.",
                exitStatus: 74
            )
        case let error as RolledBackDisks:
            self.init(
                "E-NODE-ROLLBACK",
                "Another node has seen a later state of this node than its data directory "
                    + "contains (boot epoch \(error.start)). Either the directory was rolled "
                    + "back to an older copy, or a second process is running on a copy of it. "
                    + "Stop any such process, then start this node again.",
                exitStatus: 74
            )
        case let error as UnappliableEntry:
            self.init(
                "E-LOG-CORRUPT",
                "Log entry \(error.index) of partition \(error.partition) is corrupt and "
                    + "has not been applied to the state store",
                remedy: Self.restoreRemedy,
                exitStatus: 74
            )
        case let error as DecodeError:
            self.init(
                "E-LOG-UNREADABLE",
                "This release cannot decode a log entry or a row of the state store: \(error)",
                exitStatus: 74
            )
        case let error as RowsBehindLog:
            self.init(
                "E-LOG-TRUNCATED",
                "The log of partition \(error.partition) starts after entry \(error.base), "
                    + "but the state store lacks earlier entries and there is no intact Raft "
                    + "snapshot",
                remedy: Self.restoreRemedy,
                exitStatus: 74
            )
        case let error as UnsupportedFormat:
            self.init(
                "E-NODE-VERSION",
                "\(error). No data was discarded",
                remedy: "Install the release that wrote this data, or the release that the other "
                    + "nodes run, and start this node again.",
                exitStatus: 78
            )
        case LogError.unsupported(_, _, _):
            self.init(UnsupportedFormat("The log cannot be read: \(error)"))
        default: self.init("E-NODE-START", "\(error)", exitStatus: 74)
        }
    }

    private static let restoreRemedy =
        "Run `warbler log verify` to list the affected entries. Then restore a backup with "
        + "`warbler setup --restore`, or run `warbler log accept-loss` to continue without "
        + "those entries."

    /// Describes an unavailable partition. It does not recommend a restore if other nodes are
    /// supplying the data.
    package init(_ fault: PartitionFault) {
        self.init(fault.cause)
        guard fault.isShared else { return }
        remedy =
            "This node is copying the data from other nodes. Run `warbler cluster status` to "
            + "see the progress."
    }

    private init(lost findings: [LogFinding], files: [DatabaseCopy.CorruptFile] = []) {
        var code = "E-LOG-CORRUPT"
        var texts: [String] = []
        for finding in findings {
            switch finding.result {
            case .clean: continue
            case .corruptEntries(let indexes):
                let first = indexes.first.map { "\($0)" } ?? "?"
                texts.append("partition \(finding.partition): log entry \(first) is corrupt")
            case .durabilityViolation(let why):
                if why != .watermarkMissing || code == "E-LOG-CORRUPT" {
                    code = why == .watermarkMissing ? "E-NODE-WATERMARK" : "E-LOG-TRUNCATED"
                }
                texts.append("partition \(finding.partition): \(why)")
            }
        }
        texts = files.map { "log/\($0) (no data is lost if you restore this file)" } + texts
        let shown = texts.prefix(3).joined(separator: "; ")
        let more = texts.count > 3 ? "; and \(texts.count - 3) more" : ""
        self.init(
            code,
            "The log failed verification: " + shown + more,
            remedy: Self.restoreRemedy,
            exitStatus: 74
        )
    }

    package init(_ error: StoreError) {
        switch error.code {
        case .wrongKey: self.init("E-KEY-MISMATCH", error.message, exitStatus: 78)
        case .unknownEpoch: self.init("E-KEY-UNKNOWN-EPOCH", error.message, exitStatus: 78)
        case .plaintext: self.init("E-KEY-PLAINTEXT-FILE", error.message, exitStatus: 78)
        case .noSpace: self.init("E-DISK-FULL", error.message, exitStatus: 74)
        case .ioError: self.init("E-DISK-IO", error.message, exitStatus: 74)
        default: self.init("E-DISK-CORRUPT", error.description, exitStatus: 74)
        }
    }
}
