import Glibc
package import MatrixModel

/// The authenticated identity of the sender of an admin command. The receiver determines it; a
/// request never states it.
package enum AdminCaller: Sendable, Equatable {
    /// Root, or the user that runs the node, on the node's machine. `unixUser` is the user who
    /// switched to that account, if known.
    case local(unixUser: String)
    /// A user who logged in with `warbler login`, or a service token of that user.
    case remote(userID: UserID, address: String, token: ServiceToken? = nil)

    /// The service token of a remote caller. The caller has only the token's role.
    package struct ServiceToken: Sendable, Equatable {
        package let id, name, role: String
        package init(id: String, name: String, role: String) {
            (self.id, self.name, self.role) = (id, name, role)
        }
    }

    /// The IP address of a remote caller.
    package var address: String? {
        if case .remote(_, let address, _) = self { address } else { nil }
    }

    package var serviceToken: ServiceToken? {
        if case .remote(_, _, let token) = self { token } else { nil }
    }

    package static var thisProcess: AdminCaller { .process(getpid(), of: geteuid()) }

    /// Identifies the user behind a process.
    ///
    /// The function prefers the login UID, which the kernel preserves across `sudo` and `su`, and
    /// then `SUDO_UID`. Root can forge both.
    static func process(_ id: pid_t, of user: uid_t) -> AdminCaller {
        let start = "SUDO_UID="
        let login = nulSeparatedStrings(in: "/proc/\(id)/loginuid").first.flatMap { uid_t($0) }
        let sudo = nulSeparatedStrings(in: "/proc/\(id)/environ").first { $0.hasPrefix(start) }
            .flatMap { uid_t($0.dropFirst(start.count)) }
        let loginUser = [login, sudo].compactMap { $0 }.first { $0 != .max && $0 != user }
        return .local(unixUser: name(of: loginUser ?? user))
    }

    private static func nulSeparatedStrings(in path: String) -> [String] {
        guard let file = fopen(path, "re") else { return [] }
        defer { fclose(file) }
        var bytes = [UInt8](repeating: 0, count: 64 << 10)
        let count = fread(&bytes, 1, bytes.count, file)
        return bytes[..<Int(count)].split(separator: 0).map { String(decoding: $0, as: UTF8.self) }
    }

    private static func name(of user: uid_t) -> String {
        withUnsafeTemporaryAllocation(of: CChar.self, capacity: 16 << 10) { buffer in
            var entry = passwd()
            var found: UnsafeMutablePointer<passwd>?
            getpwuid_r(user, &entry, buffer.baseAddress!, buffer.count, &found)
            return found == nil ? String(user) : String(cString: entry.pw_name)
        }
    }
}
