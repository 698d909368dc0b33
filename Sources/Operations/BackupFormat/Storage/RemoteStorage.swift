import AdminProtocol
import MatrixModel
import Platform

extension BackupTarget {
    /// Opens a target on an rclone remote. rclone follows symbolic links, so it never receives a
    /// target on this machine's file system.
    ///
    /// - Parameter section: The remote's configuration, as printed by `rclone config show NAME`.
    /// - Parameter path: The path within the remote, such as a bucket and a directory in it.
    package static func remote(section: String, path: String, spool: Spool) throws -> BackupTarget {
        let settings = RemoteSettings(section: section)
        if settings.isLocal { return BackupTarget(DirectoryStorage(path.isEmpty ? "." : path)) }
        guard !settings.wrapsLocalPath else {
            throw ArchiveError.unreachable(
                "the rclone remote refers to a local directory, in which rclone would follow "
                    + "symbolic links; specify a directory by its path instead"
            )
        }
        return BackupTarget(RemoteStorage(Rclone(settings, spool: spool), path: path, spool: spool))
    }
}

/// Backup storage on an rclone remote, such as an S3-compatible store, SFTP or WebDAV.
///
/// rclone may leave a truncated file under its final name, so an upload is complete only after its
/// size has been read back.
struct RemoteStorage: BackupStorage {
    private let rclone: Rclone
    private let path: String
    /// The temporary directory for files in transit.
    private let spool: Spool
    private let transfers = Transfer()

    init(_ rclone: Rclone, path: String, spool: Spool) {
        self.rclone = rclone
        self.path = path
        self.spool = spool
    }

    private var remote: JSONValue { .string(Rclone.remote + path) }

    func prepare(_ directories: [String]) throws {
        _ = try rclone.call("operations/mkdir", ["fs": remote, "remote": ""])
    }

    func forAnotherThread() throws -> any BackupStorage {
        RemoteStorage(rclone, path: path, spool: try Spool(in: spool.path))
    }

    private func spoolPath(of name: String) -> String {
        spool.path + "/" + String(name.map { $0 == "/" ? "-" : $0 })
    }

    /// Disables rclone's checksums, because each file already has its own digest.
    private static let settings: JSONValue = ["IgnoreChecksum": true]

    func put<Result>(
        _ name: String,
        _ body: (consuming FileDraft) throws -> Result
    ) throws -> Result {
        let file = spoolPath(of: name)
        let result: Result
        do {
            result = try body(FileDraft(file))
            try transfers.finish()
        } catch {
            try? removeFile(file)
            throw error
        }
        transfers.begin(name) { [self] in
            defer { try? removeFile(file) }
            try upload(file, as: name)
        }
        return result
    }

    private func upload(_ file: String, as name: String) throws {
        _ = try rclone.call(
            "operations/copyfile",
            [
                "srcFs": .string(spool.path),
                "srcRemote": .string(String(file.dropFirst(spool.path.count + 1))),
                "dstFs": remote, "dstRemote": .string(name), "_config": Self.settings,
            ]
        )
        let item = try rclone.call("operations/stat", ["fs": remote, "remote": .string(name)])[
            "item"
        ]
        guard item?["Size"]?.integer == Int64(fileSize(file)) else {
            throw ArchiveError.corrupt(
                "the upload of \(name) is incomplete: the remote object has the wrong size"
            )
        }
    }

    func prefetch(_ name: String, bytesMax: Int) {
        transfers.begin(name) { [self] in try download(name, bytesMax: bytesMax) }
    }

    private func download(_ name: String, bytesMax: Int) throws {
        // A remote can send more than it lists, and the spool is on the data disk. rclone counts
        // both attempts of a transfer.
        let limit = JSONValue.integer(2 * Int64(bytesMax) + 1)
        do {
            _ = try rclone.call(
                "operations/copyfile",
                [
                    "srcFs": remote, "srcRemote": .string(name),
                    "dstFs": .string(spool.path),
                    "dstRemote": .string(
                        String(spoolPath(of: name).dropFirst(spool.path.count + 1))
                    ),
                    "_config": ["IgnoreChecksum": true, "MaxTransfer": limit],
                ]
            )
        } catch let error as StorageError where error.message.contains("transfer limit reached") {
            throw sizeError(bytesMax)
        }
    }

    func open(_ name: String, bytesMax: Int) throws -> FileStream {
        let path = spoolPath(of: name)
        defer { try? removeFile(path) }
        if try transfers.finish() != name { try download(name, bytesMax: bytesMax) }
        let file = try FileStream(path)
        guard file.count <= bytesMax else { throw sizeError(bytesMax) }
        return file
    }

    func write(_ bytes: [UInt8], as name: String) throws {
        try put(bytes, as: name)
        try transfers.finish()
    }

    func read(_ name: String) throws -> [UInt8]? {
        try transfers.finish()
        let found = try rclone.call("operations/stat", ["fs": remote, "remote": .string(name)])
        guard found["item"]?.kind == .object else { return nil }
        do {
            var file = try open(name, bytesMax: Self.smallBytesMax)
            return try file.read(Self.smallBytesMax)
        } catch ArchiveError.corrupt {
            // Every caller treats an empty file as corrupt.
            return []
        }
    }

    func remove(_ name: String) throws {
        try transfers.finish()
        _ = try rclone.call("operations/deletefile", ["fs": remote, "remote": .string(name)])
    }

    /// Does nothing, because rclone uploads from a local spool and remote stores do not list
    /// partial uploads.
    func removeLeftovers(in directories: [String]) {}

    func uncheckedFiles(in directory: String) throws -> [(name: String, bytes: Int)] {
        let options: JSONValue = ["noModTime": true, "noMimeType": true, "filesOnly": true]
        let found: JSONView
        do {
            found = try rclone.call(
                "operations/list",
                ["fs": remote, "remote": .string(directory), "opt": options]
            )
        } catch let error as StorageError where error.message.contains("directory not found") {
            return []
        }
        guard let list = found["list"] else { return [] }
        return list.elements.compactMap { item -> (name: String, bytes: Int)? in
            guard let name = item["Name"]?.string else { return nil }
            return (name, Int(item["Size"]?.integer ?? .max))
        }
    }
}
