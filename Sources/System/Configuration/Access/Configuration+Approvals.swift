extension Setting {
    static func actions(
        _ path: String,
        _ field: Field<[Configuration.Approvals.Action]>,
        _ documentation: String
    ) -> Setting {
        Setting(path: path, documentation: documentation) { root, raw throws(SettingProblem) in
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
            root[keyPath: field] = actions
        } show: {
            "[" + $0[keyPath: field].map(\.rawValue).joined(separator: ", ") + "]"
        }
    }

    static func userNames(
        _ path: String,
        _ field: Field<[String]>,
        _ documentation: String
    ) -> Setting {
        Setting(path: path, documentation: documentation) { root, raw throws(SettingProblem) in
            let names = try scalars(raw)
            if let wrong = names.first(where: { $0.contains("@") || $0.contains(":") }) {
                throw SettingProblem(
                    message: "contains \"\(wrong)\". Write only the user name, such as alice"
                )
            }
            root[keyPath: field] = names.map { $0.lowercased() }
        } show: {
            "[" + $0[keyPath: field].map(quoted).joined(separator: ", ") + "]"
        }
    }
}

extension Configuration.Approvals {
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
}
