import Configuration

/// A list, stored next to the root key, of the data directories that were used with that key.
///
/// A listed directory that is empty indicates an unmounted disk. Starting a new server there would
/// serve requests without any of the accounts.
struct KnownDirectories {
    private static let title =
        "# Data directories used with this root key. warblerd refuses to start if its "
        + "directory is listed here but empty."
    private static let countMax = 100

    /// The path of the list, or nil if the root key is not stored in a file.
    private let path: String?

    init(_ keys: Configuration.Keys) {
        path = keys.provider == .file ? keys.path + ".folders" : nil
    }

    private var directories: [String] {
        guard let text = path.flatMap({ TextFile.read($0) }) else { return [] }
        return text.split(separator: "\n").map(String.init).filter { !$0.hasPrefix("#") }
    }

    /// Throws if `directory` is listed. Call this before creating a new server in it.
    func checkIsNew(_ directory: String) throws {
        guard let path, directories.contains(directory) else { return }
        throw StartFailure(
            "E-NODE-EMPTY",
            "The data directory \(directory) is empty, but it previously contained a "
                + "server's data. Check that its disk is mounted. To create a new server in this "
                + "directory, delete \(path)",
            exitStatus: 78
        )
    }

    /// Adds a directory to the list. Does nothing if the root key's directory is not writable.
    func add(_ directory: String) {
        let directories = self.directories
        guard let path, !directories.contains(directory) else { return }
        let lines = [Self.title] + directories.suffix(Self.countMax - 1) + [directory]
        try? TextFile.write(lines.joined(separator: "\n") + "\n", to: path)
    }
}
