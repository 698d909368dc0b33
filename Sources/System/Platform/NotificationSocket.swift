import Glibc

/// The address of systemd's notification socket, from the variable `NOTIFY_SOCKET`.
package enum NotificationSocket {
    private static let variable = "NOTIFY_SOCKET"
    /// The path of the socket, or `@` and an abstract name. The variable is removed, so that child
    /// processes do not inherit it.
    package static let name: String? = {
        defer { unsetenv(variable) }
        return getenv(variable).map { String(cString: $0) }
    }()

    /// Sets `NOTIFY_SOCKET` again, before the process re-executes itself.
    package static func restoreEnvironment() {
        if let name { setenv(variable, name, 1) }
    }
}
