import Encryption
import KeyValue
import LogFiles
import MessageLog
import MultiRaft
import Partitions
import Primitives
import RocksKeyValue

/// Why the node does not start: one line with a code from the catalogue.
struct StartFailure: Error, CustomStringConvertible {
    var code: String
    var exitStatus: Int32
    private var cause: String
    /// What is to be done, where that depends on who else has the data.
    private var wayOut: String?

    var message: String { wayOut.map { "\(cause): \($0)" } ?? cause }
    var description: String { "\(code): \(message)" }

    init(_ code: String, _ cause: String, wayOut: String? = nil, exitStatus: Int32) {
        self.code = code
        self.cause = cause
        self.wayOut = wayOut
        self.exitStatus = exitStatus
    }

    init(_ error: any Error) {
        switch error {
        case let error as StartFailure: self = error
        case let error as KeyError:
            self.init(
                error.code.rawValue,
                "\(error.message) (\(error.remedy))",
                exitStatus: error.exitStatus
            )
        case let error as StoreError: self.init(error)
        case LogError.store(let error): self.init(error)
        case LogError.damaged(let partition, let index, let why):
            self.init(
                "E-LOG-HOLE",
                "record \(index) of partition \(partition) is damaged: \(why)",
                wayOut: Self.byBackup,
                exitStatus: 74
            )
        case NodeError.logsLost(let findings): self.init(lost: findings)
        case NodeError.onlyVoterLost(let findings, copiesAt: let other):
            self.init(
                "E-CLUSTER-VOTER",
                "what this node had promised of \(findings.count) partitions is lost, and nobody else votes. Node "
                    + "\(other) has copies: say `warbler cluster recover` there. Nothing was deleted here",
                exitStatus: 74
            )
        case let error as LogDamage: self.init(lost: error.findings, files: error.files)
        case let error as LogTableDamage:
            self.init(
                "E-DISK-DAMAGED",
                "a table of the log is damaged (\(error.error.message)); nothing was changed",
                wayOut: Self.byBackup,
                exitStatus: 74
            )
        case let error as LogDatabaseMissing:
            self.init(
                "E-DISK-DAMAGED",
                "\(error.path)/CURRENT is missing, and records were stored there: put the folder "
                    + "back as it was; nothing was changed",
                exitStatus: 74
            )
        case is DiskStalled:
            self.init(
                "E-DISK-STALLED",
                "the log's disk has not finished a sync for 20 s",
                exitStatus: 74
            )
        case is HostStalled:
            self.init(
                "E-NODE-STALLED",
                "the thread that runs all partitions has made no progress for 20 s",
                exitStatus: 74
            )
        case let error as RolledBackDisks:
            self.init(
                "E-NODE-ROLLBACK",
                "another node was told more than the disks of this one know (it is start "
                    + "\(error.start)): they are of the past, or somebody runs a copy of them",
                exitStatus: 74
            )
        case let error as UnfoldableRecord:
            self.init(
                "E-LOG-HOLE",
                "record \(error.index) of partition \(error.partition) is damaged, and its rows "
                    + "must still be folded",
                wayOut: Self.byBackup,
                exitStatus: 74
            )
        case let error as DecodeError:
            self.init(
                "E-LOG-UNREADABLE",
                "a record or a row cannot be read by this release: \(error)",
                exitStatus: 74
            )
        case let error as RowsBehindLog:
            self.init(
                "E-NODE-AMNESIA",
                "the log of partition \(error.partition) begins behind \(error.base), and its rows "
                    + "end before that",
                wayOut: Self.byBackup,
                exitStatus: 74
            )
        case let error as UnreadableChange:
            self.init(
                "E-NODE-VERSION",
                "record \(error.index) of partition \(error.partition) changes who its members "
                    + "are in a way that this release does not know: \(error.reason)",
                exitStatus: 78
            )
        default: self.init("E-NODE-START", "\(error)", exitStatus: 74)
        }
    }

    private static let byBackup =
        "a backup has it whole (Deploy/run --restore). `warbler log verify` names all that is damaged, "
        + "`warbler log accept-loss` goes on without it"

    /// Why a partition is out of service. Nobody is sent to a backup for what is on its way.
    init(_ fault: PartitionFault) {
        self.init(fault.cause)
        guard fault.isShared else { return }
        wayOut = "this node fetches it from the others, see `warbler cluster status`"
    }

    private init(lost findings: [LogFinding], files: [DatabaseCopy.Damage] = []) {
        var code = "E-LOG-HOLE"
        var texts: [String] = []
        for finding in findings {
            switch finding.verdict {
            case .clean: continue
            case .hole(let indexes):
                let first = indexes.first.map { "\($0)" } ?? "?"
                texts.append("partition \(finding.partition): record \(first) is damaged")
            case .amnesia(let why):
                if why != .markMissing || code == "E-LOG-HOLE" {
                    code = why == .markMissing ? "E-NODE-MARK" : "E-NODE-AMNESIA"
                }
                texts.append("partition \(finding.partition): \(why)")
            }
        }
        texts = files.map { "log/\($0), and nothing is lost once that is put right" } + texts
        let shown = texts.prefix(3).joined(separator: "; ")
        let more = texts.count > 3 ? "; and \(texts.count - 3) more" : ""
        self.init(code, shown + more, wayOut: Self.byBackup, exitStatus: 74)
    }

    init(_ error: StoreError) {
        switch error.code {
        case .wrongKey: self.init("E-KEY-010", error.message, exitStatus: 78)
        case .unknownEpoch: self.init("E-KEY-020", error.message, exitStatus: 78)
        case .plaintext: self.init("E-KEY-021", error.message, exitStatus: 78)
        case .noSpace: self.init("E-DISK-FULL", error.message, exitStatus: 74)
        case .ioError: self.init("E-DISK-IO", error.message, exitStatus: 74)
        default: self.init("E-DISK-DAMAGED", error.description, exitStatus: 74)
        }
    }
}
