/// The server notices user, which is the account that sends server notices.
extension UserID {
    /// Returns the ID of the server notices user. It cannot be registered or logged in to, because
    /// names that users enter are converted to lower case, and application services may not use it.
    package static func serverNoticesUser(of server: ServerName) -> UserID {
        UserID(trusted: "@\(serverNoticesLocalpart):\(server.raw)")
    }

    package var isServerNoticesUser: Bool { localpart == Self.serverNoticesLocalpart }

    private static let serverNoticesLocalpart = "Notices"
}
