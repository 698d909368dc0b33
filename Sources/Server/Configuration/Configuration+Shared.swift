extension Configuration {
    /// What should be the same on all nodes of a cluster: whoever talks to another one finds other rules.
    /// Secrets are masked.
    package var shared: [String: String] {
        let names = [
            "server.public_base_url", "server.default_room_version", "server.registration",
            "server.second_factor_for", "server.directory_without_login",
            "server.access_token_seconds", "server.presence", "server.notices",
            "server.encrypt_new_rooms", "audit.keep_names_days", "audit.syslog_host",
            "audit.syslog_port", "server.public_profiles", "network.token_in_query",
            "cluster.out_of_touch_seconds",
            "ldap.base", "ldap.filter", "ldap.name_attribute", "ldap.id_attribute", "ldap.roles",
        ]
        let sections = [
            "passwords.", "limits.", "rate_limits.", "calls.", "media.", "push.",
        ]
        var shared = ConfigurationSchema.settings.filter { path, _ in
            names.contains(path) || sections.contains { path.hasPrefix($0) }
        }.mapValues { $0.show(self) }
        let providers = ConfigurationSchema.openIDProviders
        for entry in openIDProviders.indices {
            // Where a secret lies may differ.
            for (key, name) in providers.keys.enumerated() where !name.hasPrefix("client_secret") {
                shared["\(providers.name).\(entry).\(name)"] = providers.show(self, entry, key)
            }
        }
        return shared
    }
}
