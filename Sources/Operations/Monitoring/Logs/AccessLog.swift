import Glibc
package import HTTPService
import Logging
package import Observability
package import Platform
import Primitives

/// The log of HTTP requests. Event loops only queue a record, and a job formats and writes the
/// records once per second.
package final class AccessLog: Sendable {
    private static let recordsMax = 65_536

    let backlog = Backlog<(time: timespec, record: AccessRecord)>()
    private let handler: StructuredLogHandler

    /// Creates a log that writes to `handler`.
    package init(_ handler: StructuredLogHandler) {
        self.handler = handler
    }

    /// Queues a record without blocking.
    package func add(_ record: AccessRecord) {
        var time = timespec()
        clock_gettime(CLOCK_REALTIME, &time)
        backlog.add((time, record), limit: Self.recordsMax)
    }

    /// The job that writes the records, including those that remain when it stops.
    package var job: Job {
        Job("access-log", every: .seconds(1), work: { [self] _ in write() }, finish: write)
    }

    private func write() {
        backlog.drain { records in
            for (time, record) in records {
                let fields: KeyValuePairs<LogKey, LogValue> = [
                    .address: LogValue(record.remoteAddress),
                    .account: LogValue(record.account ?? "-"),
                    .method: LogValue(record.method.name),
                    .route: LogValue(record.template.isEmpty ? "-" : record.template),
                    .status: LogValue(record.status),
                    .duration: LogValue(record.durationNanoseconds / 1_000_000),
                    .request: LogValue(record.id),
                ]
                handler.write(.info, "request", fields, at: time)
            }
        }
    }
}
