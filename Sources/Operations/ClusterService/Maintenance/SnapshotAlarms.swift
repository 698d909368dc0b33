import Logging
import Observability
package import Partitions
package import Primitives

/// A monitor that logs each problem with a Raft snapshot once, when it appears.
struct SnapshotAlarms {
    private var known: [PartitionID: SnapshotStatus.Problem] = [:]

    mutating func update(_ partitions: [PartitionStatus], _ logger: Logger) {
        for one in partitions where known[one.partition] != one.snapshot.problem {
            known[one.partition] = one.snapshot.problem
            guard let problem = one.snapshot.problem else { continue }
            logger.log(
                problem == .diverged ? .critical : .error,
                "Raft snapshot failed; keeping the log",
                [
                    .code: LogValue(problem.code), .partition: LogValue(one.partition.description),
                    .reason: LogValue(problem.reason),
                ]
            )
        }
    }
}

extension SnapshotStatus.Problem {
    /// The code in the error catalogue.
    package var code: ErrorCode {
        self == .diverged ? ErrorCode.logDiverged : ErrorCode.logSnapshot
    }

    /// A description for the log and for `warbler status`.
    package var reason: String {
        switch self {
        case .diverged: "the replicas have different rows at the same log index"
        case .unreadable(let reason): reason
        case .noSpace: "free disk space is below the critical reserve"
        }
    }
}
