import Encryption
package import KeyValue
import MessageLog
import MultiRaft
import Observability
package import Partitions
import Platform
package import Primitives
import Projections
import Raft
import RocksKeyValue

/// An error that prevents the node from starting.
package struct StartFailure: Error, CustomStringConvertible {
    package var code: ErrorCode
    private var cause: String
    /// The recommended action, if it depends on whether other nodes have the data.
    private var remedy: String?

    package var message: String { remedy.map { "\(cause). \($0)" } ?? cause }
    package var description: String { "\(code): \(message)" }
    /// The status from the error catalogue. A test checks that every code in use here has one.
    package var exitStatus: Int32 { ErrorCatalogue.entry(for: code.rawValue)?.exitStatus ?? 70 }

    package init(_ code: ErrorCode, _ cause: String, remedy: String? = nil) {
        self.code = code
        self.cause = cause
        self.remedy = remedy
    }

    package init(_ error: any Error) {
        switch error {
        case let error as StartFailure: self = error
        case let error as KeyError:
            self.init(error.code, error.fullMessage)
        case let error as SystemFailure: self.init(.diskIO, "\(error)")
        case let error as StoreError: self.init(error)
        case LogError.store(let error): self.init(error)
        case LogError.corrupt(let partition, let index, let why):
            self.init(
                .logCorrupt,
                "Log entry \(index) of partition \(partition) is corrupt: \(why)",
                remedy: Self.restoreRemedy
            )
        case NodeError.logsLost(let findings): self.init(lost: findings)
        case NodeError.onlyVoterLost(let findings, copiesAt: let other):
            self.init(
                .clusterVoter,
                "This node is the only voter, and it has lost acknowledged writes in "
                    + "\(findings.count) partitions. Node \(other) has replicas of them. Run "
                    + "`warbler cluster recover` on that node. Nothing was deleted on this node."
            )
        case let error as LogCorruption: self.init(lost: error.findings, files: error.files)
        case let error as LogTableCorruption:
            self.init(
                .diskCorrupt,
                "A table file of the log database is corrupt (\(error.error.message)). "
                    + "Nothing was changed",
                remedy: Self.restoreRemedy
            )
        case let error as LogDatabaseMissing:
            self.init(
                .diskCorrupt,
                "\(error.path)/CURRENT is missing, although this node has stored log "
                    + "entries there. Nothing was changed. Restore the original contents of the "
                    + "directory."
            )
        case is DiskStalled:
            self.init(
                .diskStalled,
                "A sync of the log did not complete within 20 seconds. Check the disk."
            )
        case is SchedulerStalled:
            self.init(
                .nodeStalled,
                "The Raft scheduler thread has made no progress for 20 seconds."
            )
        case let error as RolledBackDisks:
            self.init(
                .nodeRollback,
                "Another node has seen a later state of this node than its data directory "
                    + "contains (boot epoch \(error.start)). Either the directory was rolled "
                    + "back to an older copy, or a second process is running on a copy of it. "
                    + "Stop any such process, then start this node again."
            )
        case StepError.contradicted(let index):
            self.init(
                .logDiverged,
                "The leader contradicts the committed log entry \(index). The other nodes have "
                    + "lost writes, probably in a restore of disk images. Keep this node's image",
                remedy: "See `warbler guide Failures#nodes-restored-from-disk-images`."
            )
        case let error as UnappliableEntry:
            self.init(
                .logCorrupt,
                "Log entry \(error.index) of partition \(error.partition) is corrupt and "
                    + "has not been applied to the state store",
                remedy: Self.restoreRemedy
            )
        case let error as DecodeError:
            self.init(
                .logUnreadable,
                "This release cannot decode a log entry or a row of the state store: \(error)"
            )
        case let error as RowsBehindLog:
            self.init(
                .logTruncated,
                "The log of partition \(error.partition) starts after entry \(error.base), "
                    + "but the state store lacks earlier entries and there is no intact Raft "
                    + "snapshot",
                remedy: Self.restoreRemedy
            )
        case let error as UnsupportedFormat:
            self.init(
                .nodeVersion,
                "\(error). No data was discarded",
                remedy: "Install the release that wrote this data, or the release that the other "
                    + "nodes run, and start this node again."
            )
        case LogError.unsupported(_, _, _):
            self.init(UnsupportedFormat("The log cannot be read: \(error)"))
        default: self.init(.nodeStart, "\(error)")
        }
    }

    private static let restoreRemedy =
        "Run `warbler log verify` to list the affected entries. Then restore a backup with "
        + "`warbler restore`, or run `warbler log accept-loss` to continue without "
        + "those entries."

    /// Describes an unavailable partition. It does not recommend a restore if other nodes are
    /// supplying the data.
    package init(_ fault: PartitionFault) {
        self.init(fault.cause)
        if let found = fault.cause as? Divergence {
            code = ErrorCode.logDiverged
            cause =
                "The rows of partition \(found.partition) differed from those of the majority at "
                + "log entry \(found.index)"
        }
        guard fault.isShared else { return }
        remedy =
            "This node is copying the data from other nodes. Run `warbler cluster status` to "
            + "see the progress."
    }

    private init(lost findings: [LogFinding], files: [DatabaseCopy.CorruptFile] = []) {
        var code = ErrorCode.logCorrupt
        var texts: [String] = []
        for finding in findings {
            switch finding.result {
            case .clean: continue
            case .corruptEntries(let indexes):
                let first = indexes.first.map { "\($0)" } ?? "?"
                texts.append("partition \(finding.partition): log entry \(first) is corrupt")
            case .durabilityViolation(let why):
                if why != .watermarkMissing || code == ErrorCode.logCorrupt {
                    code =
                        why == .watermarkMissing ? ErrorCode.nodeWatermark : ErrorCode.logTruncated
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
            remedy: Self.restoreRemedy
        )
    }

    package init(_ error: StoreError) {
        switch error.code {
        case .wrongKey: self.init(.keyMismatch, error.message)
        case .unknownEpoch: self.init(.keyUnknownEpoch, error.message)
        case .plaintext: self.init(.keyPlaintextFile, error.message)
        case .noSpace: self.init(.diskFull, error.message)
        case .ioError: self.init(.diskIO, error.message)
        default: self.init(.diskCorrupt, error.description)
        }
    }
}
