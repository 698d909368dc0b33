import Glibc
import HTTPService
import Logging
import Observability
import Primitives

/// The log of HTTP requests. Event loops only queue a record, and a timer formats and writes the
/// records once per second.
final class AccessLog: Sendable {
    private static let recordsMax = 65_536

    let backlog = Backlog<(time: timespec, record: AccessRecord)>()
    private let handler: StructuredLogHandler
    private let timer = EverySecond("wbl-access-log")

    init(_ handler: StructuredLogHandler) {
        self.handler = handler
        timer.start { [self] in write() }
    }

    func add(_ record: AccessRecord) {
        var time = timespec()
        clock_gettime(CLOCK_REALTIME, &time)
        backlog.add((time, record), limit: Self.recordsMax)
    }

    /// Writes the remaining records.
    func stop() { timer.stop { [self] in write() } }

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
                ]
                handler.write(.info, "request", fields, at: time)
            }
        }
    }
}
