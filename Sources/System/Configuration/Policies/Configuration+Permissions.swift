/// The restrictions on ordinary users.
extension Configuration {
    /// The users who have a permission.
    package enum PermittedUsers: String, Sendable, CaseIterable {
        case all, administrators
    }
}
