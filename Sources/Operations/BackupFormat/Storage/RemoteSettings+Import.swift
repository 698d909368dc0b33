import Glibc
package import MatrixModel
import Platform
import Primitives

/// The import of remotes from the current user's rclone configuration.
///
/// A restore by root runs as the service account with the capability to read every file. rclone
/// never inherits that capability, so this process reads root's files for it.
extension RemoteSettings {
    private static let configurationBytesMax = 1 << 20
    /// The size limit of a file that a remote refers to, such as a key.
    private static let fileBytesMax = 64 << 10

    /// Returns the text form of a remote, or nil if it is not configured or rclone is missing.
    package static func section(of name: String) throws -> String? {
        try configuration().flatMap { try section(of: name, in: $0) }
    }

    /// Returns the text form of a remote in the output of `rclone config dump`, or nil.
    package static func section(of name: String, in configuration: JSONView) throws -> String? {
        guard configuration[name] != nil else { return nil }
        var settings = RemoteSettings()
        try settings.load(name, at: 0, from: configuration)
        return try RemoteSettings(section: settings.text).text
    }

    private mutating func load(_ name: String, at index: Int, from configuration: JSONView) throws {
        guard let section = configuration[name] else {
            throw Self.invalid("refers to the remote \(name), which is not configured")
        }
        var remote = Remote()
        for member in section.members {
            guard let value = member.value.string, !value.isEmpty else { continue }
            let key = member.key
            remote[key] = value.split(whereSeparator: \.isNewline).joined(separator: " ")
            // With an agent, the path only selects one of the agent's keys.
            let selectsKey = key == "key_file" && section["key_use_agent"]?.string == "true"
            guard key.hasSuffix("_file"), !selectsKey else { continue }
            do {
                let path = Self.expanded(value)
                guard let bytes = try readOwnFile(path, limit: Self.fileBytesMax) else {
                    throw SystemFailure("open", path, code: ENOENT)
                }
                remote[key + Self.contentsSuffix] = Base64.encode(bytes)
            } catch {
                let size = "at most \(Self.fileBytesMax >> 10) KiB"
                throw Self.invalid("\(name) needs a readable \(key) of \(size) (\(error))")
            }
        }
        let renamed = try Self.mapReferences(of: remote) { other in
            let next = remotes.count
            guard next < Self.remotesMax else {
                throw Self.invalid("refers to itself or to \(Self.remotesMax) or more remotes")
            }
            remotes.append([:])
            try load(other, at: next, from: configuration)
            return Self.name(at: next)
        }
        remotes[index] = renamed
    }

    /// Runs `rclone config dump`. Unlike `rclone config show`, it does not mask passwords.
    private static func configuration() throws -> JSONView? {
        var command = ["setpriv", "--inh-caps=-all", "rclone", "config", "dump", "--quiet"]
        var files: [Int32] = []
        let output = try makeMemoryFile([])
        defer { for file in files + [output] { close(file) } }
        if let bytes = configurationPaths.compactMap({ try? privilegedFile($0) }).first {
            files.append(try makeMemoryFile(bytes))
            command.append("--config=/proc/self/fd/3")
        }
        let child = try? Subprocess(command, output: .descriptor(output), files: files)
        guard child?.wait() == .exited(0) else { return nil }
        var bytes = [UInt8](repeating: 0, count: configurationBytesMax)
        let count = max(pread(output, &bytes, configurationBytesMax, 0), 0)
        // The prompt for the password of an encrypted configuration may come first.
        let json = Array(bytes[..<count].drop { $0 != UInt8(ascii: "{") })
        let limits = JSONLimits(bytes: .max, depth: 4, values: count)
        return try? JSONDocument(parsing: json, limits: limits).root
    }

    private static var configurationPaths: [String] {
        if let path = variable("RCLONE_CONFIG") { return [path] }
        let directory = variable("XDG_CONFIG_HOME") ?? "\(variable("HOME") ?? "")/.config"
        return [directory + "/rclone/rclone.conf", "~/.rclone.conf"]
    }

    /// Reads a file that this process's user has no permission for. Returns nil for any other file.
    static func privilegedFile(_ given: String) throws -> [UInt8]? {
        let path = expanded(given)
        // `access` ignores capabilities.
        guard access(path, R_OK) != 0, errno == EACCES else { return nil }
        return try readOwnFile(path, limit: configurationBytesMax)
    }

    /// Expands the path components `~`, `$NAME` and `${NAME}`.
    private static func expanded(_ given: String) -> String {
        let path = given.hasPrefix("~/") ? "$HOME\(given.dropFirst())" : given
        return path.split(separator: "/", omittingEmptySubsequences: false).map { part -> String in
            guard part.hasPrefix("$") else { return String(part) }
            let name = String(part).filter { !"${}".contains($0) }
            if name == "RCLONE_CONFIG_DIR" { return Files.parent(of: configurationPaths[0]) }
            return variable(name) ?? String(part)
        }.joined(separator: "/")
    }

    private static func variable(_ name: String) -> String? {
        getenv(name).map { String(cString: $0) }
    }
}
