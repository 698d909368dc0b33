extension Configuration {
    /// `ROLE=GROUP`: the role that a provider gives to the members of a group.
    package struct GroupRole: Sendable, Equatable {
        /// Never an owner.
        package static let roles = [
            "administrator", "operator", "moderator", "auditor", "support", "bot",
        ]

        package let role: String
        package let group: String

        package init?(_ text: String) {
            role = String(text.prefix { $0 != "=" })
            group = String(text.dropFirst(role.count + 1))
            guard Self.roles.contains(role), !group.isEmpty else { return nil }
        }

        static func problem(_ text: String, form: String) -> String {
            "`roles` contains the invalid item \"\(text)\". Use the form ROLE=\(form), where ROLE is "
                + "one of \(roles.joined(separator: ", ")). A group cannot grant the owner role."
        }
    }
}
