package import Configuration
package import Logging
import Observability

/// The diagnostic log of the process: its destination, format and minimum level.
package struct NodeLog: Sendable {
    package let logger: Logger
    private let sink: LogSink
    private let threshold: LogThreshold

    /// Sets up logging. Call this once per process.
    package init(_ configuration: Configuration) throws {
        let settings = configuration.logging
        let sink: LogSink
        if let file = settings.file {
            guard let opened = LogSink(file: file) else {
                throw StartFailure(
                    "E-DISK-IO",
                    "Cannot open the log file \(file) for writing. Check `logging.file` "
                        + "and the permissions of its directory.",
                    exitStatus: 74
                )
            }
            sink = opened
        } else {
            sink = .standardError
        }
        let threshold = LogThreshold(Self.level(settings))
        LoggingSystem.bootstrap {
            StructuredLogHandler(
                label: $0,
                format: settings.format == .json ? .json : .text,
                threshold: threshold,
                sink: sink
            )
        }
        self.sink = sink
        self.threshold = threshold
        logger = Logger(label: "warblerd")
    }

    /// Applies the level of a reloaded configuration.
    package func reload(_ configuration: Configuration) {
        threshold.level = Self.level(configuration.logging)
    }

    /// Reopens the log file in case it was rotated.
    package func reopen() {
        guard !sink.reopen(), let path = sink.path else { return }
        logger.log(
            .error,
            "cannot reopen the log file; check its permissions and those of its directory",
            [.file: LogValue(path)]
        )
    }

    private static func level(_ settings: Configuration.Logging) -> Logger.Level {
        Logger.Level(rawValue: settings.level.rawValue) ?? .info
    }
}
