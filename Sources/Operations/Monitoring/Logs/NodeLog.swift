import ClusterService
package import Configuration
package import GatewayCore
package import HTTPService
package import Logging
import NodeStorage
package import Observability
package import Platform
import Primitives

/// The server log and the access log of the process: their destinations, format and minimum level.
package struct NodeLog: Sendable {
    package let logger: Logger
    private let files: [LogSink]
    private let threshold: LogThreshold
    private let syslog: SyslogForwarder?
    private let access: AccessLog?
    private let slowRequests: SlowRequestLog

    /// Sets up logging. Call this once per process.
    ///
    /// - Parameter isServing: False for an offline command, which uses neither the queue, syslog nor
    ///   the access log.
    package init(_ configuration: Configuration, isServing: Bool = true) throws {
        let settings = configuration.logging
        let threshold = LogThreshold(Self.level(settings))
        let format: StructuredLogHandler.Format = settings.format == .json ? .json : .text
        @Sendable func handler(_ label: String, _ sink: any LogDestination) -> StructuredLogHandler
        {
            StructuredLogHandler(label: label, format: format, threshold: threshold, sink: sink)
        }
        let file = try Self.open(settings.file, "logging.file") ?? .standardError
        let accessFile = try Self.open(isServing ? settings.accessFile : nil, "logging.access_file")
        if isServing { LogQueue.start() }
        let local = Logger(label: "warblerd") { handler($0, file) }
        let syslog = isServing ? SyslogForwarder(settings, reportingTo: local) : nil
        func destination(_ file: LogSink, isAccessLog: Bool) -> any LogDestination {
            guard let syslog else { return isAccessLog ? file.unqueued : file }
            return syslog.destination(isAccessLog: isAccessLog)
        }
        let server = destination(file, isAccessLog: false)
        LoggingSystem.bootstrap { handler($0, server) }
        let requests = handler("access", destination(accessFile ?? file, isAccessLog: true))
        access = isServing && settings.hasAccessLog ? AccessLog(requests) : nil
        files = [file, accessFile].compactMap { $0 }
        self.threshold = threshold
        self.syslog = syslog
        logger = Logger(label: "warblerd")
        slowRequests = SlowRequestLog(logger)
    }

    private static func open(_ path: String?, _ setting: String) throws -> LogSink? {
        guard let path else { return nil }
        guard let opened = LogSink(file: path) else {
            throw StartFailure(
                .diskIO,
                "Cannot open the log file \(path) for writing. Check `\(setting)` "
                    + "and the permissions of its directory."
            )
        }
        return opened
    }

    /// Returns the observer of HTTP responses, which updates the metrics and the logs. It
    /// does not block.
    package func requestObserver(_ metrics: Metrics) -> @Sendable (AccessRecord) -> Void {
        metrics.counter(.droppedLogLines) { Double(droppedLines) }
        let meter = RequestMeter(metrics)
        return { [access, slowRequests] record in
            slowRequests.add(record)
            guard record.status != AccessRecord.abandonedStatus else { return }
            meter.observe(record)
            access?.add(record)
        }
    }

    /// Logs every failed login. The line contains no text from the client, and the fail2ban filter
    /// depends on its format. See `Specs/Formats/Logs.md`.
    package func logFailedLogins(of gateway: Gateway) {
        gateway.onLogin { [logger] attempt in
            guard attempt.outcome != .succeeded else { return }
            logger.log(
                .warning,
                "login failed",
                [
                    .address: LogValue(attempt.address),
                    .reason: LogValue(attempt.outcome.rawValue), .route: LogValue(attempt.route),
                ]
            )
        }
    }

    /// Applies the level of a reloaded configuration.
    package func reload(_ configuration: Configuration) {
        threshold.level = Self.level(configuration.logging)
    }

    /// Reopens the log files in case they were rotated.
    package func reopen() {
        for file in files {
            guard !file.reopen(), let path = file.path else { continue }
            logger.log(
                .error,
                "cannot reopen the log file; check its permissions and those of its directory",
                [.file: LogValue(path)]
            )
        }
    }

    /// The probes of the log destinations.
    package var probes: [ResourceProbe] {
        let names = [files[0] === LogSink.standardError ? "standard error" : "the log file"]
        let local = zip(names + ["the access log file"], files).map { name, file in
            ResourceProbe(name) { try file.probe() }
        }
        let remote = syslog.map { syslog in
            ResourceProbe("the syslog receiver", check: syslog.probe)
        }
        let reported = Shared(0)
        let queues = ResourceProbe("its log queue", nil) {
            let count = droppedLines
            let new = count - reported.withLock { exchange(&$0, with: count) }
            if new > 0 { throw ResourceProbe.Failure("lines are dropped") }
        }
        return local + [remote, queues].compactMap { $0 }
    }

    private var droppedLines: Int {
        (access?.backlog.dropped ?? 0) + (syslog?.backlog.dropped ?? 0) + LogQueue.droppedLines
    }

    /// The jobs that write queued lines. Stop them just before the process exits.
    package var jobs: [Job] { [syslog?.job, access?.job, slowRequests.job].compactMap { $0 } }

    private static func level(_ settings: Configuration.Logging) -> Logger.Level {
        Logger.Level(rawValue: settings.level.rawValue) ?? .info
    }
}
