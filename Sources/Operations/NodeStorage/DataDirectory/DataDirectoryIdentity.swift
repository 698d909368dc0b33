package import Configuration
import Observability
package import Primitives

/// The identity of the server that owns a data directory. It is stored in a plain-text file at the
/// first start or when joining a cluster. See `Specs/Formats/DataDirectory.md`.
package struct DataDirectoryIdentity {
    /// The format version of the data directory. Later changes raise `level` instead.
    private static let title = "warbler 9"

    package var serverName: String
    package var partitions: Int
    package var mode: String
    /// The feature level that a release must support in order to open the directory.
    package var level: FeatureLevel

    package init(serverName: String, partitions: Int, mode: String, level: FeatureLevel) {
        self.serverName = serverName
        self.partitions = partitions
        self.mode = mode
        self.level = level
    }

    private static func path(in directory: String) -> String { directory + "/identity" }

    /// The lines that never change.
    private var lines: [String] {
        [Self.title, "server \(serverName)", "partitions \(partitions)", "mode \(mode)"]
    }

    private var text: String { lines.joined(separator: "\n") + "\nlevel \(level)\n" }

    package func write(in directory: String) throws {
        try TextFile.write(text, to: Self.path(in: directory))
    }

    /// Durably records a higher feature level. A lower or equal level changes nothing.
    ///
    /// - Returns: Whether the level was raised.
    @discardableResult
    package static func raiseLevel(to level: FeatureLevel, in directory: String) throws -> Bool {
        var identity = try read(in: directory)
        guard identity.level < level else { return false }
        identity.level = level
        try identity.write(in: directory)
        return true
    }

    /// Throws `E-NODE-VERSION` if `release` cannot use the directory, because the identity file has
    /// another format version or an unsupported feature level. It reads no other file.
    package static func checkVersion(in directory: String, for release: Release) throws {
        guard let text = try TextFile.read(path(in: directory)) else { return }
        func failure(_ reason: String) -> StartFailure {
            StartFailure(
                .nodeVersion,
                "The data directory \(directory) \(reason)"
            )
        }
        let found = text.prefix { $0 != "\n" }
        guard found == title else {
            throw failure(
                "has the format '\(found)', but this version of Warbler supports only "
                    + "'\(title)'. Nothing was changed. Run the version that created the "
                    + "directory, or use an empty directory."
            )
        }
        guard let level = level(in: text), !release.levels.contains(level) else { return }
        if let reason = DirectoryMigration.refusal(at: level) { throw failure(reason) }
        throw failure(
            level > release.levels.upperBound
                ? "is at feature level \(level), but Warbler \(release.version) supports levels "
                    + "up to \(release.levels.upperBound). Nothing was changed. Start the newer "
                    + "release again. A finalized upgrade cannot be undone."
                : "is at feature level \(level), but Warbler \(release.version) needs level "
                    + "\(release.levels.lowerBound) or higher. Nothing was changed. Upgrade one "
                    + "release at a time, and run `warbler cluster finalize` after each upgrade."
        )
    }

    /// Returns the feature level in an identity file, to which a later level may have added lines.
    private static func level(in text: String) -> FeatureLevel? {
        let prefix = "level "
        return text.split(separator: "\n").first { $0.hasPrefix(prefix) }
            .flatMap { UInt8($0.dropFirst(prefix.count)) }.map { FeatureLevel($0) }
    }

    /// Reads the identity file of a data directory.
    package static func read(in directory: String) throws -> DataDirectoryIdentity {
        let text = try TextFile.read(path(in: directory)) ?? ""
        let lines = text.split(separator: "\n")
        let words = lines.map { $0.split(separator: " ", maxSplits: 1).last.map(String.init) ?? "" }
        guard lines.count == 5, lines[0] == title, let partitions = Int(words[2]),
            let level = level(in: text)
        else {
            throw StartFailure(
                .nodeName,
                "The identity file \(path(in: directory)) is missing or corrupt."
            )
        }
        return .init(serverName: words[1], partitions: partitions, mode: words[3], level: level)
    }

    /// Writes this identity to a new directory, or verifies that an existing directory has it. An
    /// existing directory keeps its feature level.
    package func check(in directory: String, willBegin: (String) throws -> Void) throws {
        let path = Self.path(in: directory)
        guard let found = try TextFile.read(path) else {
            guard !NodeFiles.hasLog(directory) else {
                throw StartFailure(
                    .nodeName,
                    "The identity file \(path) is missing, so the node cannot verify that "
                        + "the log belongs to this server. Restore the file from a copy of this "
                        + "data directory. Writing a new file bypasses the format version check, "
                        + "so it is safe only if this same version of Warbler wrote the data. In "
                        + "that case, for the current configuration, it must contain the "
                        + "following lines. If the last upgrade was not finalized, use the "
                        + "previous level.\n\(text)"
                )
            }
            try willBegin(directory)
            return try write(in: directory)
        }
        var expected = self
        expected.level = Self.level(in: found) ?? level
        guard found != expected.text else { return }
        let had = found.split(separator: "\n").map(String.init)
        for (old, new) in zip(had, lines) where old != new {
            let code =
                switch new.split(separator: " ").first {
                case "partitions": ErrorCode.nodePartitions
                case "mode": ErrorCode.nodeBench
                default: ErrorCode.nodeName
                }
            throw StartFailure(
                code,
                "The data directory was created with '\(old)', but the node was started "
                    + "with '\(new)'. Use the original value or an empty data directory."
            )
        }
        throw StartFailure(.nodeName, "The identity file \(path) is corrupt.")
    }
}

extension DataDirectoryIdentity {
    /// Creates the identity of a new server, which starts at the highest level of its release.
    package init(_ configuration: Configuration, _ mode: StoreMode) {
        self.init(
            serverName: configuration.server.name,
            partitions: configuration.partitions.count,
            mode: mode.name,
            level: BuildInfo.release.levels.upperBound
        )
    }
}
