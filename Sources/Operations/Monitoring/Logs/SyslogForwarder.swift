import AuditTrail
package import Configuration
import Egress
import Glibc
package import Logging
package import Observability
package import Platform
import Primitives
import Synchronization

/// A log destination that sends lines to a syslog receiver over TLS (RFC 5425) once per second. The
/// lines wait in memory while the receiver is unreachable.
///
/// Syslog has no acknowledgements, so lines that were sent just before a connection failed can be
/// lost or repeated.
package final class SyslogForwarder: Sendable {
    private static let backlogBytesMax = 4 << 20
    /// The access log may fill only part of the backlog, so that it cannot displace the server log.
    private static let accessBytesMax = 3 << 20

    /// The destination of one of the two logs.
    private struct Stream: LogDestination {
        let forwarder: SyslogForwarder
        let isAccessLog: Bool

        func write(line: String, level: Logger.Level) {
            // The process often exits right after a critical message.
            if level == .critical { LogSink.standardError.write(line: line, level: level) }
            let frame = forwarder.format.frame(
                logLine: line,
                as: isAccessLog ? "access" : "server",
                severity: LogSink.priority(of: level),
                process: getpid(),
                at: WallTime.now
            )
            let limit = isAccessLog ? accessBytesMax : backlogBytesMax
            forwarder.backlog.add(frame, size: frame.count, limit: limit)
        }
    }

    private struct Connection {
        var sender: TLSSender?
        var isFailing = false
    }

    let backlog = Backlog<[UInt8]>()
    private let settings: TLSSender.Settings
    private let format: SyslogFormat
    /// The logger for this type's own failures, which writes to standard error.
    private let logger: Logger
    private let connection = Mutex(Connection())

    /// Creates the forwarder. Returns nil if no receiver is configured.
    package init?(_ logging: Configuration.Logging, reportingTo logger: Logger) {
        guard let host = logging.syslogHost else { return nil }
        var settings = TLSSender.Settings(host: host, port: logging.syslogPort)
        settings.authorityFile = logging.syslogAuthorityFile
        settings.identityFile = logging.syslogIdentityFile
        self.settings = settings
        self.logger = logger
        var name = [CChar](repeating: 0, count: 256)
        gethostname(&name, name.count - 1)
        let bytes = name.prefix { $0 != 0 }.map { UInt8(bitPattern: $0) }
        format = SyslogFormat(host: String(decoding: bytes, as: UTF8.self))
    }

    /// Returns the destination for the lines of the server log or the access log.
    package func destination(isAccessLog: Bool) -> any LogDestination {
        Stream(forwarder: self, isAccessLog: isAccessLog)
    }

    /// The job that sends the lines, including those that remain when it stops.
    package var job: Job {
        Job(
            "log-syslog",
            every: .seconds(1),
            work: { [self] run in connection.withLock { send(on: &$0, run) } },
            finish: { [self] in connection.withLock { send(on: &$0, JobRun { true }) } }
        )
    }

    /// Blocks while the receiver does not respond, and throws while sending fails.
    @Sendable func probe() throws {
        if connection.withLock({ $0.isFailing }) { throw ResourceProbe.Failure("sending fails") }
    }

    private func send(on connection: inout Connection, _ run: JobRun) {
        do {
            guard let sender = connection.sender else {
                // A receiver that rejects the client certificate reports this only after the
                // handshake, so a new connection must survive until the next call.
                connection.sender = try TLSSender(settings)
                if run.isCancelled { send(on: &connection, run) }
                if connection.isFailing { run.failWithoutLogging() }
                return
            }
            try backlog.drain { try sender.send(Array($0.joined())) }
            if connection.isFailing { logger.log(.notice, "log forwarding resumed") }
            connection.isFailing = false
        } catch {
            if !connection.isFailing {
                logger.log(
                    .error,
                    "log forwarding failed; retrying",
                    [.code: LogValue(.logSyslog), .reason: LogValue("\(error)")]
                )
            }
            connection = Connection(sender: nil, isFailing: true)
            run.failWithoutLogging()
        }
    }
}
