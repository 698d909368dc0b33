import ArchiveFormat
import Configuration
import Glibc
import Platform

/// The merged configuration files of Synapse.
struct SynapseConfiguration {
    private var settings: [String: YAMLNode] = [:]
    /// The directory of the first file.
    private let directory: String

    /// Reads files and directories. As in Synapse, a later top-level key replaces an earlier one.
    init(paths: [String]) throws {
        let files = try paths.flatMap { path in
            Files.exists(path + "/.")
                ? try fileNames(in: path).filter { $0.hasSuffix(".yaml") }.map { "\(path)/\($0)" }
                : [path]
        }
        directory = Files.parent(of: files.first ?? "")
        for file in files {
            let text = try readText(file, mebibytesMax: 1)
            do {
                settings.merge(try YAMLNode.parse(text)?.entries ?? [:]) { $1 }
            } catch {
                throw ArchiveFailure("Correct \(file), line \(error.line): \(error.message)")
            }
        }
    }

    /// The value at a path of keys, or nil if it is absent or null.
    subscript(_ key: String, _ rest: String...) -> YAMLNode? {
        rest.reduce(settings[key]) { $0?[$1] }.flatMap { $0.isNull ? nil : $0 }
    }

    func missing(_ setting: String) -> ArchiveFailure {
        ArchiveFailure(
            "Synapse's configuration has no valid `\(setting)`. Repeat --from for each file and "
                + "directory that Synapse reads, such as /etc/matrix-synapse/conf.d."
        )
    }

    /// Returns the absolute form of a path in the configuration.
    ///
    /// Synapse's working directory is unknown. It is usually the directory of the configuration,
    /// and otherwise the administrator can make it the current directory.
    func locate(_ path: String, setting: String) throws -> String {
        let candidates = path.hasPrefix("/") ? [path] : ["\(directory)/\(path)", path]
        guard let found = candidates.first(where: Files.exists).flatMap(resolvedPath),
            access(found, R_OK) == 0
        else {
            throw ArchiveFailure(
                "Cannot read \(path), which is Synapse's `\(setting)`. Run the command as root, and "
                    + "pass all of Synapse's configuration files. If the path is different on this "
                    + "machine, set it in a further --from file."
            )
        }
        return found
    }

    /// Whether Synapse keeps its state groups in a second database.
    var hasStateDatabase: Bool { self["databases"]?.entries.count ?? 0 > 1 }

    /// - Parameter store: The name of one of Synapse's data stores, `main` or `state`.
    func openDatabase(of store: String) throws -> any Database {
        let listed = self["databases"]?.entries.values.first {
            $0["data_stores"]?.sequence?.contains { $0.string == store } ?? true
        }
        guard let database = listed ?? self["database"], let arguments = database["args"] else {
            throw missing("database")
        }
        if database["name"]?.string ?? "sqlite3" == "sqlite3" {
            guard let path = arguments["database"]?.string else { throw missing("database") }
            return try SQLiteDatabase(path: locate(path, setting: "database"))
        }
        // The prefix `cp_` marks the settings of Synapse's connection pool.
        let parameters = arguments.entries.filter { !$0.key.hasPrefix("cp_") && !$0.value.isNull }
        return try PostgresDatabase(
            parameters: parameters.map { ($0 == "database" ? "dbname" : $0, $1.string ?? "") }
        )
    }

    /// Returns the milliseconds after which Synapse hides the messages of a room, if it ever does.
    ///
    /// - Parameter own: The `max_lifetime` of the room.
    func messageLifetime(own: Int64?) throws -> Int64? {
        guard self["retention", "enabled"]?.isOn == true else { return nil }
        guard own == nil, let text = self["retention", "default_policy", "max_lifetime"]?.string
        else { return own }
        let seconds: [Character?: Int64] = [
            "s": 1, "m": 60, "h": 3_600, "d": 86_400, "w": 604_800, "y": 31_536_000,
        ]
        if let milliseconds = Int64(text) { return milliseconds }
        guard let unit = seconds[text.last], let count = Int64(text.dropLast()),
            case (let lifetime, false) = count.multipliedReportingOverflow(by: unit * 1_000)
        else { throw missing("retention.default_policy.max_lifetime") }
        return lifetime
    }

    /// Returns Warbler's ID for a provider in `user_external_ids`, or nil unless Synapse still uses it
    /// and stores its OIDC claim `sub`. Any other value could equal the `sub` of another user.
    func providerID(for stored: String) -> String? {
        guard stored == "oidc" || stored.hasPrefix("oidc-") else { return nil }
        let name = stored == "oidc" ? stored : String(stored.dropFirst("oidc-".count))
        let provider =
            self["oidc_providers"]?.sequence?.first { $0["idp_id"]?.string ?? "oidc" == name }
            ?? (name == self["oidc_config", "idp_id"]?.string ?? "oidc" ? self["oidc_config"] : nil)
        guard let provider else { return nil }
        guard let mapping = provider["user_mapping_provider"] else { return name }
        let template =
            mapping["config"]?["subject_template"]?.string?.filter { !$0.isWhitespace }
            ?? "{{user.\(mapping["config"]?["subject_claim"]?.string ?? "sub")}}"
        let isBuiltIn = mapping["module"]?.string?.hasSuffix(".JinjaOidcMappingProvider") ?? true
        return isBuiltIn && template == "{{user.sub}}" ? name : nil
    }
}

/// The features of YAML 1.1 that Synapse's parser has and Warbler's configuration does not use.
extension YAMLNode {
    /// The members of a mapping, including those of the merge key `<<`.
    fileprivate var entries: [String: YAMLNode] {
        var entries: [String: YAMLNode] = [:]
        for (key, value) in mapping ?? [] { entries[key.string ?? ""] = value }
        if let merged = entries.removeValue(forKey: "<<") {
            for base in merged.sequence ?? [merged] {
                entries.merge(base.entries) { own, _ in own }
            }
        }
        return entries
    }

    fileprivate subscript(_ key: String) -> YAMLNode? {
        entries[key].flatMap { $0.isNull ? nil : $0 }
    }

    /// Whether the value is true, or a collection that is not empty.
    var isOn: Bool {
        if let string { return ["true", "yes", "on", "1"].contains(string.lowercased()) }
        return (sequence?.isEmpty ?? mapping?.isEmpty) == false
    }
}

/// Reads a text file that the administrator has named.
func readText(_ path: String, mebibytesMax: Int) throws -> String {
    let limit = mebibytesMax << 20
    guard let bytes = try? readSmallFile(path, limit: limit + 1), bytes.count <= limit else {
        throw ArchiveFailure(
            "Cannot read \(path). Check that it is a readable file of at most \(mebibytesMax) MiB."
        )
    }
    return String(guessingEncodingOf: bytes)
}
