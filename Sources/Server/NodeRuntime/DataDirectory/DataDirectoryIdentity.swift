import Configuration

/// The identity of the server that owns a data directory. It is stored in a plain-text file at the
/// first start or when joining a cluster.
package struct DataDirectoryIdentity {
    /// The format version of the data directory. Increase it when existing data becomes unreadable.
    private static let title = "warbler 8"

    package var serverName: String
    package var partitions: Int
    package var mode: String

    package init(serverName: String, partitions: Int, mode: String) {
        self.serverName = serverName
        self.partitions = partitions
        self.mode = mode
    }

    private static func path(in directory: String) -> String { directory + "/identity" }

    private var lines: [String] {
        [Self.title, "server \(serverName)", "partitions \(partitions)", "mode \(mode)"]
    }

    private var text: String { lines.joined(separator: "\n") + "\n" }

    package func write(in directory: String) throws {
        try TextFile.write(text, to: Self.path(in: directory))
    }

    /// Throws `E-NODE-VERSION` if the directory has an identity file of another format version.
    static func checkVersion(in directory: String) throws {
        guard let found = try TextFile.read(path(in: directory))?.prefix(while: { $0 != "\n" }),
            found != title
        else { return }
        throw StartFailure(
            "E-NODE-VERSION",
            "The data directory \(directory) has the format '\(found)', but this version of "
                + "Warbler supports only '\(title)'. Nothing was changed. Run the version that "
                + "created the directory, or use an empty directory.",
            exitStatus: 78
        )
    }

    /// Reads the identity file of a data directory.
    package static func read(in directory: String) throws -> DataDirectoryIdentity {
        let lines = (try TextFile.read(path(in: directory)) ?? "").split(separator: "\n")
        let words = lines.map { $0.split(separator: " ", maxSplits: 1).last.map(String.init) ?? "" }
        guard lines.count == 4, lines[0] == title, let partitions = Int(words[2]) else {
            throw StartFailure(
                "E-NODE-NAME",
                "The identity file \(path(in: directory)) is missing or corrupt.",
                exitStatus: 78
            )
        }
        return DataDirectoryIdentity(serverName: words[1], partitions: partitions, mode: words[3])
    }

    /// Writes this identity to a new directory, or verifies that an existing directory has it.
    package func check(in directory: String, willBegin: (String) throws -> Void) throws {
        let path = Self.path(in: directory)
        guard let found = try TextFile.read(path) else {
            guard !NodeFiles.hasLog(directory) else {
                throw StartFailure(
                    "E-NODE-NAME",
                    "The identity file \(path) is missing, so the node cannot verify that "
                        + "the log belongs to this server. Restore the file from a copy of this "
                        + "data directory. Writing a new file bypasses the format version check, "
                        + "so it is safe only if this same version of Warbler wrote the data. In "
                        + "that case, for the current configuration, it must contain:\n\(text)",
                    exitStatus: 78
                )
            }
            try willBegin(directory)
            return try write(in: directory)
        }
        guard found != text else { return }
        let had = found.split(separator: "\n").map(String.init)
        for (old, new) in zip(had, lines) where old != new {
            let code =
                switch new.split(separator: " ").first {
                case "partitions": "E-NODE-PARTITIONS"
                case "mode": "E-NODE-BENCH"
                default: "E-NODE-NAME"
                }
            throw StartFailure(
                code,
                "The data directory was created with '\(old)', but the node was started "
                    + "with '\(new)'. Use the original value or an empty data directory.",
                exitStatus: 78
            )
        }
        throw StartFailure("E-NODE-NAME", "The identity file \(path) is corrupt.", exitStatus: 78)
    }
}

extension DataDirectoryIdentity {
    init(_ configuration: Configuration, _ mode: StoreMode) {
        self.init(
            serverName: configuration.server.name,
            partitions: configuration.partitions.count,
            mode: mode.name
        )
    }
}
