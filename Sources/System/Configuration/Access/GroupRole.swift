/// The setting that maps an identity provider's groups to roles.
extension Configuration {
    /// A mapping of the form `ROLE=GROUP`, by which an identity provider assigns a role to a
    /// group's members.
    package struct GroupRole: Sendable, Equatable {
        /// The roles that a provider can assign, which exclude `owner`.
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
