package import HTTPService
package import Logging
import Observability
package import Platform
import Synchronization

/// The warnings about slow requests and server errors. Event loops only queue a record, because a
/// write to the log can block on the disk that made the request slow.
package final class SlowRequestLog: Sendable {
    private static let recordsPerSecondMax = 5
    /// The routes for which status 503 is a regular result.
    private static let probes = ["/livez", "/readyz", "/health"]

    private let backlog = Backlog<AccessRecord>()
    private let reportedOmissions = Atomic(0)
    private let logger: Logger

    package init(_ logger: Logger) { self.logger = logger }

    /// Queues a log line if the request was slow or failed. It does not block.
    package func add(_ record: AccessRecord) {
        guard let stages = record.stages,
            stages.isSlow || (record.status >= 500 && !Self.probes.contains(record.template))
        else { return }
        backlog.add(record, limit: Self.recordsPerSecondMax)
    }

    /// The job that writes the records, including those that remain when it stops.
    package var job: Job {
        Job("slow-request-log", every: .seconds(1), work: { [self] _ in write() }, finish: write)
    }

    private func write() {
        backlog.drain { records in
            for record in records {
                let fields: KeyValuePairs<LogKey, LogValue> = [
                    .request: LogValue(record.id),
                    .method: LogValue(record.method.name),
                    .route: LogValue(record.template),
                    .status: LogValue(record.status),
                    .duration: LogValue(record.durationNanoseconds / 1_000_000),
                    .stages: LogValue(record.stages?.description ?? ""),
                ]
                let isSlow = record.stages?.isSlow == true
                logger.log(.warning, isSlow ? "slow request" : "request not served", fields)
            }
        }
        let total = backlog.dropped
        let omitted = total - reportedOmissions.exchange(total, ordering: .relaxed)
        guard omitted > 0 else { return }
        logger.log(.warning, "request warnings omitted", [.count: LogValue(omitted)])
    }
}
