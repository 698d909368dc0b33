import Configuration

/// Remembers beside the root key which data folders were in use with it. One of them that is empty is a disk that is not
/// mounted, and no new server: that would answer everybody, and know nobody.
struct KnownFolders {
    private static let title =
        "# Data directories used with this root key. warblerd refuses to start if its "
        + "directory is listed here but empty."
    private static let countMax = 100

    /// Nil for a key that is no file.
    private let path: String?

    init(_ keys: Configuration.Keys) {
        path = keys.provider == .file ? keys.path + ".folders" : nil
    }

    private var folders: [String] {
        guard let text = path.flatMap({ TextFile.read($0) }) else { return [] }
        return text.split(separator: "\n").map(String.init).filter { !$0.hasPrefix("#") }
    }

    /// Called before a folder becomes that of a new server.
    func checkIsNew(_ directory: String) throws {
        guard let path, folders.contains(directory) else { return }
        throw StartFailure(
            "E-NODE-EMPTY",
            "The data directory \(directory) is empty, but it previously contained a "
                + "server's data. Check that its disk is mounted. To create a new server in this "
                + "directory, delete \(path)",
            exitStatus: 78
        )
    }

    /// Where the key's folder is not to be written, nothing is remembered.
    func note(_ directory: String) {
        let folders = self.folders
        guard let path, !folders.contains(directory) else { return }
        let lines = [Self.title] + folders.suffix(Self.countMax - 1) + [directory]
        try? TextFile.write(lines.joined(separator: "\n") + "\n", to: path)
    }
}
