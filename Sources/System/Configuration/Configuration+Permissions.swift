/// The restrictions on ordinary users, and their schema.
extension Configuration {
    /// The users who may do certain things in a Matrix client or in My account.
    package struct Permissions: Sendable, Equatable {
        package var changeNames = PermittedUsers.all
        package var createRooms = PermittedUsers.all
        package var publishRooms = PermittedUsers.all
        package var closeOwnAccount = PermittedUsers.administrators
    }

    /// The users who have a permission.
    package enum PermittedUsers: String, Sendable, CaseIterable {
        case all, administrators
    }
}

extension ConfigurationSchema {
    static let permissions = Section(
        name: "permissions",
        documentation: """
            What users may do. Each value is all or administrators, which means the roles owner
            and administrator. Admin commands and application services are not restricted.
            """,
        settings: [
            .choice(
                "permissions.change_names",
                \.permissions.changeNames,
                "The users who may change their display name, including in a single room."
            ),
            .choice(
                "permissions.create_rooms",
                \.permissions.createRooms,
                """
                The users who may create and upgrade rooms and spaces. Every user may start a
                direct chat with one other user.
                """
            ),
            .choice(
                "permissions.publish_rooms",
                \.permissions.publishRooms,
                "The users who may list a room in the room directory or create a room alias."
            ),
            .choice(
                "permissions.close_own_account",
                \.permissions.closeOwnAccount,
                "The users who may deactivate their own account and request its erasure."
            ),
        ]
    )
}
