import MatrixModel

/// Decides which registrations and which updates need two-person approval.
extension AppServiceRegistration {
    /// Whether the service can act as ordinary users, or receives the events of rooms that did not
    /// invite it. An exclusive namespace of users or aliases permits neither, because it matches
    /// nothing when the service is added, and only the service can create names in it.
    package var isBroad: Bool {
        !rooms.entries.isEmpty || (users.entries + aliases.entries).contains { !$0.isExclusive }
    }

    /// Returns the keys of the file whose values differ from `old`, other than the tokens.
    package func changedKeys(from old: AppServiceRegistration) -> [String] {
        let (new, old) = (json, old.json)
        let keys = Set(((new.members ?? []) + (old.members ?? [])).map(\.key))
        return keys.filter { $0 != "hs_token" && new[$0] != old[$0] }.sorted()
    }

    /// Returns whether replacing `old` with this registration extends the reach of the service.
    package func exceeds(_ old: AppServiceRegistration) -> Bool {
        changedKeys(from: old).contains { key in
            switch key {
            case "id", "protocols": false
            // Pending events were selected with the old namespaces.
            case "url": url != nil && (isBroad || old.isBroad)
            case "rate_limited": !isRateLimited
            case "namespaces":
                users.exceeds(old.users) || aliases.exceeds(old.aliases) || rooms.exceeds(old.rooms)
            // Any other change counts, unless it switches a feature off.
            default: json[key] != .bool(false)
            }
        }
    }
}
