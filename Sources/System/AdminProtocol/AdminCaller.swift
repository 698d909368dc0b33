import Glibc

/// Who asks for a command. Whoever takes the request finds that out: no request says it of itself.
package enum AdminCaller: Sendable, Equatable {
    /// On the node's machine: root, or the user that runs it. The name is that of whoever became one of them.
    case machine(unixUser: String)
    /// From their own desk.
    case person(userID: String, address: String)

    package static var thisProcess: AdminCaller { .process(getpid(), of: geteuid()) }

    /// Who logged in, as the kernel remembers it through `sudo` and `su`; else whom `sudo` names. Root can feign both.
    static func process(_ id: pid_t, of user: uid_t) -> AdminCaller {
        let start = "SUDO_UID="
        let login = texts(in: "/proc/\(id)/loginuid").first.flatMap { uid_t($0) }
        let sudo = texts(in: "/proc/\(id)/environ").first { $0.hasPrefix(start) }
            .flatMap { uid_t($0.dropFirst(start.count)) }
        let behind = [login, sudo].compactMap { $0 }.first { $0 != .max && $0 != user }
        return .machine(unixUser: name(of: behind ?? user))
    }

    private static func texts(in path: String) -> [String] {
        guard let file = fopen(path, "re") else { return [] }
        defer { fclose(file) }
        var bytes = [UInt8](repeating: 0, count: 64 << 10)
        let count = fread(&bytes, 1, bytes.count, file)
        return bytes[..<Int(count)].split(separator: 0).map { String(decoding: $0, as: UTF8.self) }
    }

    private static func name(of user: uid_t) -> String {
        withUnsafeTemporaryAllocation(of: CChar.self, capacity: 16 << 10) { room in
            var entry = passwd()
            var found: UnsafeMutablePointer<passwd>?
            getpwuid_r(user, &entry, room.baseAddress!, room.count, &found)
            return found == nil ? String(user) : String(cString: entry.pw_name)
        }
    }
}
