/// The settings of two-person approval and their schema.
extension Configuration {
    /// The actions that need a second person in addition to administrators' erasures.
    package struct Approvals: Sendable, Equatable {
        /// A group of commands that have the same effect, so that none is a way around another.
        package enum Action: String, Sendable, CaseIterable {
            case passwordReset = "password_reset"
            case roleChange = "role_change"
            case deactivation
            /// A purge always needs approval. The value is accepted for existing configurations.
            case mediaPurge = "media_purge"
            case backupStop = "backup_stop"
            case nodeRemoval = "node_removal"
        }

        package var requiredFor: [Action] = []
        package var selfApproval = true
        package var selfServiceErasure = true
        /// The localparts of the accounts that the role `support` cannot change.
        package var protectedUsers: [String] = []
    }
}

extension ConfigurationSchema {
    static let approvals = Section(
        name: "approvals",
        documentation: """
            Two-person approval. A command that destroys other users' content always needs it.
            Commands on a node's local admin socket never do. See `warbler approval --help`.
            """,
        settings: [
            Setting<Configuration>(
                path: "approvals.required_for",
                documentation: """
                    Further actions that a second administrator must approve. The values are
                    password_reset (the `warbler user` commands reset-password, recover,
                    recover-password, recover-mfa, link and
                    sign-in-links, and changes of an email address or sign-on identifier; it also
                    turns off the self-service reset by email),
                    role_change (`warbler role assign`, and creating or inviting a user with a
                    role), deactivation, backup_stop and node_removal. The value
                    media_purge has no effect, because a purge always needs approval.
                    """
            ) { root, raw throws(SettingProblem) in
                var actions: [Configuration.Approvals.Action] = []
                for text in try scalars(raw) {
                    guard let action = Configuration.Approvals.Action(rawValue: text) else {
                        let names = Configuration.Approvals.Action.allCases.map(\.rawValue)
                        throw SettingProblem(
                            message:
                                "contains \"\(text)\". Use one of \(names.joined(separator: ", "))"
                        )
                    }
                    actions.append(action)
                }
                root.approvals.requiredFor = actions
            } show: {
                "[" + $0.approvals.requiredFor.map(\.rawValue).joined(separator: ", ") + "]"
            },
            .flag(
                "approvals.self_approval",
                \.approvals.selfApproval,
                """
                Whether an administrator who really is alone can approve their own request after
                24 hours. With false, root on a node must approve such a request, and two accounts
                that have a common provisioner can never approve each other's requests.
                """
            ),
            .flag(
                "approvals.self_service_erasure",
                \.approvals.selfServiceErasure,
                """
                Whether an administrator must approve the erasure that a user asks for when
                deactivating their own account. The deactivation always takes effect at once. With
                false, the user's messages and files are erased immediately, for all room members.
                """
            ),
            Setting<Configuration>(
                path: "approvals.protected_users",
                documentation: """
                    The user names, such as alice, of accounts that the role `support` cannot
                    unlock, reset or recover. Administrators and owners still can.
                    """
            ) { root, raw throws(SettingProblem) in
                let names = try scalars(raw)
                if let wrong = names.first(where: { $0.contains("@") || $0.contains(":") }) {
                    throw SettingProblem(
                        message: "contains \"\(wrong)\". Write only the user name, such as alice"
                    )
                }
                root.approvals.protectedUsers = names.map { $0.lowercased() }
            } show: {
                "[" + $0.approvals.protectedUsers.map(quoted).joined(separator: ", ") + "]"
            },
        ]
    )
}
