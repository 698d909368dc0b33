/// The test-only settings and their hidden schema section.
extension Configuration {
    /// Test-only settings that shorten long intervals, so that integration tests do not wait for them.
    ///
    /// The default of each setting is also its maximum. A shorter interval causes more background work,
    /// but it does not affect security or durability. Do not add an interval that does, such as the
    /// watchdog's timeout.
    ///
    /// Generated files omit the section. If a value differs from its default, `warbler config show`
    /// prints the section, and the startup log and `warbler status` contain a warning.
    package struct Testing: Sendable, Equatable {
        package var presenceIntervalMilliseconds = 5_000
        package var clockCheckSeconds = 30
        package var backupRetrySeconds = 10
    }

    /// A warning for the operator if a test-only setting differs from its default.
    package var testingWarning: String? {
        guard testing != Testing() else { return nil }
        return
            "The `testing` section shortens internal intervals. Remove it on a production server."
    }
}

extension ConfigurationSchema {
    /// The hidden section of `Configuration.Testing`. It is not one of `sections`.
    static let testing = Section(
        name: "testing",
        documentation: "Shorter intervals for automated tests. Do not use them in production.",
        settings: [
            .integer(
                "testing.presence_interval_milliseconds",
                \.testing.presenceIntervalMilliseconds,
                250...Configuration.Testing().presenceIntervalMilliseconds,
                "The interval from which the rate limits and the node timeout of presence are derived."
            ),
            .integer(
                "testing.clock_check_seconds",
                \.testing.clockCheckSeconds,
                1...Configuration.Testing().clockCheckSeconds,
                "The interval at which a node logs clock skew."
            ),
            .integer(
                "testing.backup_retry_seconds",
                \.testing.backupRetrySeconds,
                1...Configuration.Testing().backupRetrySeconds,
                "The delay before a node retries a backup target that failed."
            ),
        ]
    )
}
