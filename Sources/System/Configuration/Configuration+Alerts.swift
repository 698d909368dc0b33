/// The settings of the built-in alerts and their schema.
extension Configuration {
    /// The channels to which the cluster sends notifications about alerts.
    package struct Alerts: Sendable, Equatable {
        package var webhookURL: Secret?
        package var heartbeatURL: Secret?
        package var emailAddresses: [String] = []
        /// The localparts of the members of the alerts room.
        package var roomMembers: [String] = []
    }
}

extension ConfigurationSchema {
    static let alerts = Section(
        name: "alerts",
        documentation: """
            Notifications about the built-in alerts, which `warbler alert list` shows. Use the same
            values on all nodes, and check them with `warbler alert test`.
            """,
        settings: [
            .secret(
                "alerts.webhook_url",
                \.alerts.webhookURL,
                """
                The HTTP or HTTPS URL that receives a JSON POST request when an alert fires or
                resolves. It may have a private address. The webhook works without a quorum. With
                null, no requests are sent.
                """,
                check: checkURL
            ),
            .secret(
                "alerts.heartbeat_url",
                \.alerts.heartbeatURL,
                """
                The HTTP or HTTPS URL of an outside service that raises an alarm when requests stop.
                One node sends a GET request every minute while the cluster has a quorum. The URL
                may have a private address, and the outbound settings apply. With null, no requests
                are sent.
                """,
                check: checkURL
            ),
            .texts(
                "alerts.email_addresses",
                \.alerts.emailAddresses,
                """
                Up to 20 addresses that receive an email when an alert fires or resolves. These
                messages require `email.smtp_url`, and are sent even without a quorum.
                """
            ),
            Setting<Configuration>(
                path: "alerts.room_members",
                documentation: """
                    The user names, such as alice, of the users who receive alerts in a Matrix
                    room. The server creates the room and manages its members. If this list is
                    empty and there is no webhook and no email address, the owners receive the
                    alerts, in the room and by email.
                    """
            ) { root, raw throws(SettingProblem) in
                let names = try scalars(raw)
                if let wrong = names.first(where: { $0.contains("@") || $0.contains(":") }) {
                    throw SettingProblem(
                        message: "contains \"\(wrong)\". Write only the user name, such as alice"
                    )
                }
                root.alerts.roomMembers = names.map { $0.lowercased() }
            } show: {
                "[" + $0.alerts.roomMembers.map(quoted).joined(separator: ", ") + "]"
            },
        ]
    )
}
