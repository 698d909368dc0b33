/// The settings of anomaly detection and their schema.
extension Configuration {
    /// The response to each kind of detection, and whether the server learns users' habits.
    package struct Detection: Sendable, Equatable {
        /// The response to a detection that concerns one account.
        package enum Response: String, Sendable, CaseIterable {
            case off, alert, throttle
            case signOut = "sign_out"
            case lock
        }

        /// The response to a detection that has no single account to sign out or lock.
        package enum NetworkResponse: String, Sendable, CaseIterable {
            case off, alert, throttle
        }

        package var passwordGuessing = Response.throttle
        package var passwordSpraying = NetworkResponse.throttle
        package var sharedSession = Response.alert
        package var bulkReading = Response.alert
        package var spam = Response.alert
        package var privilegedAction = Response.alert
        package var userBaselines = true
    }
}

extension ConfigurationSchema {
    static let detection = Section(
        name: "detection",
        documentation: """
            Anomaly detection. Each kind of attack has a response: off, alert, throttle, sign_out
            (the user must sign in again) or lock. Every response except off also raises an alert.
            See `warbler detection --help`.
            """,
        settings: [
            .choice(
                "detection.password_guessing",
                \.detection.passwordGuessing,
                """
                The response to many failed logins for one account. A throttle slows down the
                attacking network. With sign_out or lock, anyone can disrupt any account.
                """
            ),
            .choice(
                "detection.password_spraying",
                \.detection.passwordSpraying,
                "The response to failed logins for many accounts: off, alert or throttle."
            ),
            .choice(
                "detection.shared_session",
                \.detection.sharedSession,
                "The response to a session that is used from two unrelated networks at once."
            ),
            .choice(
                "detection.bulk_reading",
                \.detection.bulkReading,
                "The response to reading history or downloading files far above the user's baseline."
            ),
            .choice(
                "detection.spam",
                \.detection.spam,
                "The response to a burst of messages or invitations."
            ),
            .choice(
                "detection.privileged_action",
                \.detection.privilegedAction,
                "The response to admin commands at an unusual hour or right after a role change."
            ),
            .flag(
                "detection.user_baselines",
                \.detection.userBaselines,
                """
                Whether the server learns each user's usual volume of activity, and each
                administrator's working hours. With false, it deletes the stored baselines, applies
                fixed thresholds to all users, and does not detect unusual hours.
                """
            ),
        ]
    )
}
