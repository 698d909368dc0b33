/// The form in which the audit log records the configuration.
extension Configuration {
    /// All settings as the audit log stores them. Secrets are masked, and `keys.command` is omitted
    /// because it may contain one.
    package var auditedSettings: [String: String] {
        var all = ConfigurationSchema.settings.mapValues { $0.show(self) }
        all["keys.command"] = nil
        for list in ConfigurationSchema.lists {
            for entry in 0..<list.count(self) {
                for (key, name) in list.keys.enumerated() {
                    all["\(list.name).\(entry).\(name)"] = list.show(self, entry, key)
                }
            }
        }
        return all
    }

    /// The values that `auditedSettings` masks or omits, by setting. A secret that was read from a
    /// file is included.
    package var secretSettings: [String: Secret] {
        let masked = auditedSettings
        var secrets = Secret.$isRevealed.withValue(true) { auditedSettings }
            .filter { masked[$0.key] != $0.value }.mapValues { Secret($0) }
        if keys.command != Configuration().keys.command {
            secrets["keys.command"] = ConfigurationSchema.settings["keys.command"].map {
                Secret($0.show(self))
            }
        }
        secrets["cluster.join_secret"] = cluster.joinSecret
        return secrets
    }
}
