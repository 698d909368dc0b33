import Primitives

/// The test-only settings and their hidden schema section.
extension Configuration {
    /// Test-only settings that shorten long intervals, so that integration tests do not wait for them.
    ///
    /// The default of most settings is also the maximum. A shorter interval causes more background work,
    /// and a shorter retention period deletes old data sooner. Do not add an interval that affects
    /// the safety of acknowledged writes, such as the watchdog's timeout.
    ///
    /// Generated files omit the section. If a value differs from its default, `warblerd` starts
    /// only with `--allow-testing-settings`, `warbler config show` prints the section, and the
    /// startup log and `warbler status` contain a warning.
    package struct Testing: Sendable, Equatable {
        package var presenceIntervalMilliseconds = 5_000
        package var clockCheckSeconds = 30
        package var digestDelayMilliseconds = 900_000
        package var diskTrendHourSeconds = 3_600
        package var alertHoldSeconds = 60
        /// Shorter than the timeouts of common reverse proxies.
        package var consoleWaitMilliseconds = 25_000
        package var autoFinalizeSeconds = 86_400
        package var balanceSeconds = SettingDefaults.balanceSeconds
        package var backupRetrySeconds = 10
        package var snapshotLogBytes = SettingDefaults.snapshotLogBytes
        package var snapshotIntervalSeconds = SettingDefaults.snapshotIntervalSeconds
        package var truncationWaitSeconds = SettingDefaults.truncationWaitSeconds
        package var backupDaySeconds = 86_400
        package var backupCheckSeconds = 86_400
        package var expiryIntervalSeconds = 60
        package var roomRetentionDelaySeconds = 86_400
        package var commandResultSeconds = SettingDefaults.commandResultSeconds
        package var searchIndex = true
        package var searchIndexQuietSeconds = 5
        package var detectionDaySeconds = 86_400
        package var detectionVolumePercent = 100
        package var searchWorkLimit = 100_000
    }

    /// A warning for the operator if a test-only setting differs from its default.
    package var testingWarning: String? {
        guard testing != Testing() else { return nil }
        return
            "The `testing` section shortens internal intervals. Remove it on a production server."
    }

    /// Throws an error for each test-only setting that differs from its default, unless the
    /// environment contains `WARBLER_ALLOW_TESTING_SETTINGS=1`.
    func rejectTestingSettings(environment: [String: String]) throws(ConfigurationErrors) {
        guard environment["WARBLER_ALLOW_TESTING_SETTINGS"] != "1" else { return }
        let defaults = Configuration()
        let errors = ConfigurationSchema.testing.settings
            .filter { $0.show(self) != $0.show(defaults) }
            .map {
                ConfigurationError(
                    location: $0.path,
                    message: "this setting is for automated tests and can delete data early. "
                        + "Remove it, or start a test server with `warblerd --allow-testing-settings`."
                )
            }
        guard errors.isEmpty else { throw ConfigurationErrors(errors: errors) }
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
                "testing.digest_delay_milliseconds",
                \.testing.digestDelayMilliseconds,
                100...Configuration.Testing().digestDelayMilliseconds,
                "The age at which an unread message enters the email digest. Its other times follow."
            ),
            .integer(
                "testing.clock_check_seconds",
                \.testing.clockCheckSeconds,
                1...Configuration.Testing().clockCheckSeconds,
                "The interval at which a node logs clock skew."
            ),
            .integer(
                "testing.disk_trend_hour_seconds",
                \.testing.diskTrendHourSeconds,
                1...Configuration.Testing().diskTrendHourSeconds,
                "The time that counts as one hour in the prediction of a full disk."
            ),
            .integer(
                "testing.auto_finalize_seconds",
                \.testing.autoFinalizeSeconds,
                1...Configuration.Testing().autoFinalizeSeconds,
                "The time for which all nodes must be healthy before an upgrade is finalized."
            ),
            .integer(
                "testing.alert_hold_seconds",
                \.testing.alertHoldSeconds,
                1...Configuration.Testing().alertHoldSeconds,
                "The time from which the delays before an alert fires or resolves are derived."
            ),
            .integer(
                "testing.console_wait_milliseconds",
                \.testing.consoleWaitMilliseconds,
                1...Configuration.Testing().consoleWaitMilliseconds,
                "The time after which the console shows that an action is still running."
            ),
            .integer(
                "testing.balance_seconds",
                \.testing.balanceSeconds,
                1...Configuration.Testing().balanceSeconds,
                "The time for which all voters must be up before leaders are spread over them."
            ),
            .integer(
                "testing.backup_retry_seconds",
                \.testing.backupRetrySeconds,
                1...Configuration.Testing().backupRetrySeconds,
                "The delay before a node retries a backup target that failed."
            ),
            .integer(
                "testing.snapshot_log_bytes",
                \.testing.snapshotLogBytes,
                1_024...Configuration.Testing().snapshotLogBytes,
                "The log size of a partition below which its growth causes no Raft snapshot."
            ),
            .integer(
                "testing.snapshot_interval_seconds",
                \.testing.snapshotIntervalSeconds,
                1...Configuration.Testing().snapshotIntervalSeconds,
                "The longest time for which a partition that has changed goes without a Raft snapshot."
            ),
            .integer(
                "testing.truncation_wait_seconds",
                \.testing.truncationWaitSeconds,
                0...Configuration.Testing().truncationWaitSeconds,
                "The longest time for which log truncation waits for a backup target or a replica."
            ),
            .integer(
                "testing.backup_day_seconds",
                \.testing.backupDaySeconds,
                1...Configuration.Testing().backupDaySeconds,
                "The length of a day in the backup window and in the retention of deleted keys and files."
            ),
            .integer(
                "testing.backup_check_seconds",
                \.testing.backupCheckSeconds,
                1...Configuration.Testing().backupCheckSeconds,
                "The time within which the background check reads every object of a backup."
            ),
            .integer(
                "testing.expiry_interval_seconds",
                \.testing.expiryIntervalSeconds,
                1...Configuration.Testing().expiryIntervalSeconds,
                "The interval at which a leader deletes expired messages, tokens and command results."
            ),
            .integer(
                "testing.room_retention_delay_seconds",
                \.testing.roomRetentionDelaySeconds,
                1...Configuration.Testing().roomRetentionDelaySeconds,
                "The time after which a shorter lifetime that a room has chosen takes effect."
            ),
            .flag(
                "testing.search_index",
                \.testing.searchIndex,
                "Whether the node keeps a search index. Without one, every search scans the messages."
            ),
            .integer(
                "testing.search_index_quiet_seconds",
                \.testing.searchIndexQuietSeconds,
                0...86_400,
                "The time without changes after which the partial block of a room is indexed."
            ),
            .integer(
                "testing.detection_day_seconds",
                \.testing.detectionDaySeconds,
                1...Configuration.Testing().detectionDaySeconds,
                "The length of a day for the baselines and working hours of anomaly detection."
            ),
            .integer(
                "testing.detection_volume_percent",
                \.testing.detectionVolumePercent,
                1...Configuration.Testing().detectionVolumePercent,
                "The scale of the smallest volumes that count as bulk reading or spam."
            ),
            .integer(
                "testing.command_result_seconds",
                \.testing.commandResultSeconds,
                1...Configuration.Testing().commandResultSeconds,
                "The longest time for which the result of a command is kept for a retry."
            ),
            .integer(
                "testing.search_work_limit",
                \.testing.searchWorkLimit,
                1...Configuration.Testing().searchWorkLimit,
                "The work, in scanned events, after which a search returns `next_batch`."
            ),
        ]
    )
}
