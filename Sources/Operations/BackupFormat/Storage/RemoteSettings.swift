import Glibc
import Platform

/// The settings of an rclone remote.
///
/// A restore by root runs as the service account with the capability to read every file. rclone
/// never inherits that capability, so this process reads root's files for it.
package struct RemoteSettings: Sendable {
    private static let fileBytesMax = 1 << 20

    private let settings: [(key: String, value: String)]

    /// Parses the `key = value` lines that `rclone config show NAME` prints.
    init(section: String) {
        settings = section.split(whereSeparator: \.isNewline).compactMap { line in
            guard !line.hasPrefix("["), !line.hasPrefix("#"), let equals = line.firstIndex(of: "=")
            else { return nil }
            return (
                Self.trimmed(line[..<equals]), Self.trimmed(line[line.index(after: equals)...])
            )
        }
    }

    /// Whether the remote is this machine's file system.
    var isLocal: Bool { settings.contains { $0.key == "type" && $0.value == "local" } }

    /// Whether the remote is a layer, such as an alias, over this machine's file system.
    var wrapsLocalPath: Bool {
        func isPath(_ location: Substring) -> Bool {
            location.contains(":local") || !location.prefix(while: { $0 != "/" }).contains(":")
        }
        return settings.contains { key, value in
            if key == "upstreams" { return value.split(separator: " ").contains(where: isPath) }
            return key == "remote" && isPath(value[...])
        }
    }

    /// Returns the environment variables that define the remote `target`. Files that rclone could
    /// not read, such as a `key_file` of root, are copied to unnamed files.
    ///
    /// - Parameter files: Receives the copies, which the caller must pass to rclone and close.
    func environment(spool: Spool, files: inout [Int32]) throws -> [String] {
        var variables: [String] = []
        for (key, value) in settings {
            var value = value
            if key.hasSuffix("_file"), let bytes = try Self.privilegedFile(value) {
                value = "/proc/self/fd/\(3 + files.count)"
                // Callers would mistake a `SystemFailure` for a missing or corrupt file of the target.
                do { files.append(try makeUnnamedFile(bytes, in: spool.path)) } catch {
                    throw StorageError(message: "\(error); check the free disk space")
                }
            }
            variables.append("RCLONE_CONFIG_TARGET_\(key.uppercased())=\(value)")
        }
        return variables
    }

    /// Returns a remote's section from the current user's rclone configuration, or nil if there is
    /// none.
    package static func section(of remote: String) -> String? {
        let isName = remote.utf8.allSatisfy {
            (0x30...0x39).contains($0) || (0x41...0x5A).contains($0) || (0x61...0x7A).contains($0)
                || $0 == UInt8(ascii: "_") || $0 == UInt8(ascii: "-")
        }
        guard isName, !remote.isEmpty else { return nil }
        let header = "[\(remote)]"
        let directory = variable("XDG_CONFIG_HOME") ?? "~/.config"
        let standard = [directory + "/rclone/rclone.conf", "~/.rclone.conf"]
        for path in variable("RCLONE_CONFIG").map({ [$0] }) ?? standard {
            guard let bytes = try? privilegedFile(path) else { continue }
            let text = String(decoding: bytes, as: UTF8.self)
            let lines = text.split(whereSeparator: \.isNewline).map(trimmed)
            guard let start = lines.firstIndex(of: header) else { return nil }
            let body: ArraySlice<String> = lines[(start + 1)...].prefix { !$0.hasPrefix("[") }
            return body.joined(separator: "\n")
        }
        let command = ["setpriv", "--inh-caps=-all", "rclone", "config", "show", remote]
        guard let (status, section) = try? Subprocess.run(command) else { return nil }
        return status == .exited(0) && section.hasPrefix(header) ? section : nil
    }

    /// Reads a file that this process's user has no permission for. Returns nil for any other file.
    private static func privilegedFile(_ given: String) throws -> [UInt8]? {
        let path = given.hasPrefix("~/") ? "\(variable("HOME") ?? "")\(given.dropFirst())" : given
        // `access` ignores capabilities.
        guard access(path, R_OK) != 0, errno == EACCES else { return nil }
        return try readOwnFile(path, limit: fileBytesMax)
    }

    private static func variable(_ name: String) -> String? {
        getenv(name).map { String(cString: $0) }
    }

    private static func trimmed(_ text: Substring) -> String {
        var text = text
        while text.first?.isWhitespace == true { text.removeFirst() }
        while text.last?.isWhitespace == true { text.removeLast() }
        return String(text)
    }
}
