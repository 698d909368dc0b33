import Platform
import Primitives

/// The settings of an rclone remote, with the remotes and the files that they refer to.
///
/// The text form has `KEY = VALUE` lines. `KEY.base64` holds the contents of the file that `KEY`
/// names. `N.KEY` is a setting of the remote `targetN`, to which an earlier remote refers.
package struct RemoteSettings: Sendable {
    typealias Remote = [String: String]

    static let remotesMax = 16
    static let contentsSuffix = ".base64"
    private static let bytesMax = 256 << 10

    /// The remote of the target, followed by the remotes that it refers to. All keys are ASCII.
    var remotes: [Remote] = [[:]]

    /// Returns the name that a remote has within the rclone process.
    static func name(at index: Int) -> String { index == 0 ? "target" : "target\(index)" }

    init() {}

    /// Parses the text form. Throws if a remote is a layer over this machine's file system.
    package init(section: String) throws {
        guard section.utf8.count <= Self.bytesMax else {
            throw Self.invalid("has more than \(Self.bytesMax >> 10) KiB of settings and files")
        }
        for line in section.split(whereSeparator: \.isNewline) {
            guard !line.hasPrefix("["), !line.hasPrefix("#"), !line.hasPrefix(";"),
                let (name, value) = line.cut(at: "=")
            else { continue }
            // rclone receives the keys in upper case, so all spellings must pass the same checks.
            var (index, key) = (0, name.trimmed.lowercased())
            if let (first, rest) = key.cut(at: "."), let number = Int(first) {
                (index, key) = (number, rest)
            }
            let isContents = key.hasSuffix("_file" + Self.contentsSuffix)
            let word = key.utf8.dropLast(isContents ? Self.contentsSuffix.utf8.count : 0)
            guard (0..<Self.remotesMax).contains(index), !value.utf8.contains(0),
                word.allSatisfy({ "abcdefghijklmnopqrstuvwxyz0123456789_".utf8.contains($0) })
            else { throw Self.invalid("has a setting with an unsupported name or value") }
            while remotes.count <= index { remotes.append([:]) }
            remotes[index][key] = value.trimmed
        }
        for (index, remote) in remotes.enumerated() {
            guard index == 0 || remote["type"] != "local" else { throw Self.localPathError }
            let later = remotes.indices.dropFirst(index + 1).map(Self.name(at:))
            remotes[index] = try Self.mapReferences(of: remote) { name in
                if later.contains(name) { return name }
                throw Self.invalid("refers to a remote whose settings are missing")
            }
        }
    }

    var text: String {
        var text = ""
        for (index, remote) in remotes.enumerated() {
            for (key, value) in remote.sorted(by: { $0.key < $1.key }) {
                text += (index == 0 ? "" : "\(index).") + "\(key) = \(value)\n"
            }
        }
        return text
    }

    /// Whether the remote is this machine's file system.
    var isLocal: Bool { remotes[0]["type"] == "local" }

    /// Returns whether the settings are the same, or use the same S3 access key. The settings of a
    /// workload identity contain no credentials.
    func sharesCredentials(with other: RemoteSettings) -> Bool {
        let keys = Set(remotes.compactMap { $0["access_key_id"] })
        return remotes == other.remotes && !usesOnlyIdentities
            || !keys.isDisjoint(with: other.remotes.compactMap { $0["access_key_id"] })
    }

    private func hasOnlyTypes(_ types: String...) -> Bool {
        remotes.allSatisfy { types.contains($0["type"] ?? "") }
    }

    var usesSFTP: Bool { remotes.contains { $0["type"] == "sftp" } }

    static func invalid(_ problem: String) -> StorageError {
        StorageError(message: "the rclone remote \(problem); correct it with `rclone config`")
    }

    private static let localPathError = StorageError(
        message: "the rclone remote refers to a local directory, in which rclone would follow "
            + "symbolic links; specify a directory by its path instead"
    )

    // MARK: References to other remotes

    /// Replaces the name of each remote that `remote` refers to. Throws for a local path.
    static func mapReferences(
        of remote: Remote,
        _ rename: (String) throws -> String
    ) throws -> Remote {
        try mapLocations(of: remote) { location in
            // The forms are `NAME[,OPTIONS]:PATH` and `:TYPE[,OPTIONS]:PATH`.
            let bytes = Array(location.utf8)
            guard bytes.first != UInt8(ascii: "/"),
                let end = bytes.dropFirst().firstIndex(where: { ":,/\\".utf8.contains($0) }),
                ":,".utf8.contains(bytes[end]), bytes[end...].contains(UInt8(ascii: ":"))
            else { throw localPathError }
            let name = String(decoding: bytes[..<end], as: UTF8.self)
            let rest = String(decoding: bytes[end...], as: UTF8.self)
            let redirects = [",type=", ",remote=", ",upstreams="].contains { rest.contains($0) }
            guard name != ":local", !redirects else { throw localPathError }
            return try (name.hasPrefix(":") ? name : rename(name)) + rest
        }
    }

    /// Replaces each location that a layer, such as `alias`, `crypt` or `union`, stores files in.
    static func mapLocations(
        of remote: Remote,
        _ change: (String) throws -> String
    ) rethrows -> Remote {
        var changed = remote
        // Without this setting, rclone would use its working directory.
        let needsLocation = ["cache", "chunker", "compress", "crypt", "hasher"]
        let implied: String? = needsLocation.contains(remote["type"] ?? "") ? "." : nil
        changed["remote"] = try (remote["remote"] ?? implied).map(change)
        guard let upstreams = remote["upstreams"] else { return changed }
        let (quote, space) = (UInt8(ascii: "\""), UInt8(ascii: " "))
        let parts = Array(upstreams.utf8).split(separator: quote, omittingEmptySubsequences: false)
        var entries: [String] = []
        for (index, part) in parts.enumerated() {
            for bytes in index.isMultiple(of: 2) ? part.split(separator: space) : [part] {
                let entry = String(decoding: bytes, as: UTF8.self)
                if remote["type"] == "combine", let (directory, location) = entry.cut(at: "=") {
                    entries.append(try directory + "=" + change(location))
                } else {
                    entries.append(try change(entry))
                }
            }
        }
        // With these quotes, rclone finds exactly the entries that were checked.
        changed["upstreams"] = entries.map { "\"\($0)\"" }.joined(separator: " ")
        return changed
    }

    // MARK: The rclone process

    /// Returns the default settings that save requests.
    private func defaults(for remote: Remote) -> Remote {
        switch remote["type"] {
        case "s3":
            // Other layers need to know whether an object exists before they read it. A multipart
            // upload reads far ahead, which hides its progress.
            let isDirect = "\(hasOnlyTypes("s3", "alias"))"
            return ["no_head": isDirect, "no_head_object": isDirect, "upload_cutoff": "4G"]
        case "sftp":
            return ["set_modtime": "false", "shell_type": "none", "disable_hashcheck": "true"]
        default: return [:]
        }
    }

    /// Returns the environment variables that define the remotes.
    ///
    /// - Parameter files: Receives files in memory, which the caller must pass to rclone and close.
    package func environment(files: inout [Int32]) throws -> [String] {
        // Some other stores would create a second file with the same name.
        let overwrites = hasOnlyTypes("s3", "sftp", "webdav", "alias", "crypt")
        var variables = ["RCLONE_NO_CHECK_DEST=\(overwrites)", "RCLONE_S3_NO_CHECK_BUCKET=true"]
        for (index, remote) in remotes.enumerated() {
            let settings = remote.merging(defaults(for: remote)) { own, _ in own }
                .merging(RemoteType(of: remote).forced) { _, forced in forced }
            for (key, value) in settings where !key.hasSuffix(Self.contentsSuffix) {
                var value = value
                if key.hasSuffix("_file"), let bytes = try Self.contents(of: key, in: remote) {
                    value = "/proc/self/fd/\(3 + files.count)"
                    files.append(try makeMemoryFile(bytes))
                }
                let name = "\(Self.name(at: index))_\(key)".uppercased()
                variables.append("RCLONE_CONFIG_\(name)=\(value)")
            }
        }
        return variables
    }

    /// Returns the contents of the file that a setting names, or nil if rclone reads that file.
    private static func contents(of key: String, in remote: Remote) throws -> [UInt8]? {
        guard let text = remote[key + contentsSuffix] else {
            return try privilegedFile(remote[key] ?? "")
        }
        guard let bytes = Base64.decode(text) else { throw invalid("has a damaged copy of \(key)") }
        return bytes
    }
}

extension StringProtocol {
    /// The text without white space at its ends.
    var trimmed: String {
        var text = Substring(self).drop(while: \.isWhitespace)
        while text.last?.isWhitespace == true { text.removeLast() }
        return String(text)
    }

    /// Splits the text at the first occurrence of an ASCII character, comparing bytes.
    func cut(at separator: Unicode.Scalar) -> (String, String)? {
        let bytes = Array(utf8)
        guard let index = bytes.firstIndex(of: UInt8(ascii: separator)) else { return nil }
        let before = String(decoding: bytes[..<index], as: UTF8.self)
        return (before, String(decoding: bytes[(index + 1)...], as: UTF8.self))
    }
}
