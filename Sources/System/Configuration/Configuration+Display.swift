/// The form in which a node shows its settings to administrators and sends them to other nodes.
extension Configuration {
    /// The source that set a value last.
    package enum Origin: String, Sendable {
        case `default`, file, environment, flag
        /// The stricter value that the server had before it was restored.
        case restore
    }

    /// The origin of each key that was set. It does not affect the equality of configurations.
    struct Origins: Sendable, Equatable {
        var byKey: [String: Origin] = [:]
        static func == (_: Origins, _: Origins) -> Bool { true }
    }

    /// Returns the source of a setting's value.
    package func origin(of key: String) -> Origin { origins.byKey[key] ?? .default }

    /// The value of every setting as YAML, without anything that can contain a secret. The test-only
    /// settings are included only if they are in use.
    package var displayedSettings: [String: String] {
        var all = auditedSettings
        for (key, value) in all {
            // Clients and browsers receive these URLs, so their paths are not secret.
            let isPublic =
                ["server.public_base_url", "calls.livekit_service_url"].contains(key)
                || key.hasSuffix(".issuer")
            guard !isPublic || value.contains(where: { "@?#".contains($0) }) else { continue }
            all[key] = Self.hidingURLSecrets(in: value)
        }
        all["keys.command"] = keys.command.isEmpty ? "[]" : "\"[hidden]\""
        return all.filter { testingWarning != nil || !$0.key.hasPrefix("testing.") }
    }

    /// Hides the credentials, path, query and fragment of every URL in a YAML value.
    private static func hidingURLSecrets(in value: String) -> String {
        // A list is split into its items. A quote within an item is escaped, so it cannot match.
        let separator = "\", \""
        let items = value.hasPrefix("[") ? value.split(separator: separator) : [value[...]]
        return items.map { item -> String in
            guard let scheme = item.firstRange(of: "://") else { return String(item) }
            let closing = item.hasSuffix("\"]") ? "\"]" : item.hasSuffix("\"") ? "\"" : ""
            let rest = item[scheme.upperBound...].dropLast(closing.count)
            // A password can contain any delimiter, so the host of such a URL is uncertain.
            let host = rest.contains("@") ? "" : rest.prefix { !"/?#\\".contains($0) }
            let tail = rest.dropFirst(host.count)
            let shown =
                tail.isEmpty || tail == "/" ? String(tail) : host.isEmpty ? "[hidden]" : "/[hidden]"
            return "\(item[..<scheme.upperBound])\(host)\(shown)\(closing)"
        }.joined(separator: separator)
    }
}
