import MatrixModel
import Platform
import Primitives
import Synchronization

extension BackupTarget {
    /// Opens a target on an rclone remote. rclone follows symbolic links, so it never receives a
    /// target on this machine's file system.
    ///
    /// - Parameter section: The text form of the remote's `RemoteSettings`.
    /// - Parameter path: The path within the remote, such as a bucket and a directory in it.
    /// - Parameter fence: The fence that `put` and `remove` confirm.
    package static func remote(
        section: String,
        path: String,
        spool: Spool,
        fence: (any WriteFence)?
    ) throws -> BackupTarget {
        let settings = try RemoteSettings(section: section)
        if settings.isLocal {
            return BackupTarget(DirectoryStorage(path.isEmpty ? "." : path, fence: fence))
        }
        return BackupTarget(RemoteStorage(Rclone(settings, path: path, spool: spool), fence: fence))
    }
}

/// Backup storage on an rclone remote, such as an S3-compatible store, SFTP or WebDAV.
///
/// An interrupted upload may leave a truncated file under its final name. rclone confirms a complete
/// one: S3 checks the MD5 digest in the request, and for other stores rclone reads the size back.
struct RemoteStorage: BackupStorage {
    private static let spooledCount = Atomic(0)

    let isRemote = true
    let rclone: Rclone
    /// The directory of the target, in rclone's notation.
    var root: String
    /// The retries after transient errors, or nil to fail at once.
    var retries: StorageRetries?
    /// The kind of command that lists a directory of `root`.
    var listing = Rclone.Work.listing
    /// Additional HTTP headers for `put` and `remove`. rclone fixes them when it first opens `root`.
    var headers: [JSONValue] = []
    /// Whether `open` has the time limit of a download for which a client waits.
    var isUrgent = false
    private let fence: (any WriteFence)?

    init(_ rclone: Rclone, fence: (any WriteFence)?) {
        self.fence = fence
        self.rclone = rclone
        root = rclone.root
    }

    /// Runs a command. Returns nil if the file or directory does not exist.
    func call(_ command: String, _ arguments: JSONValue, _ work: Rclone.Work) throws -> JSONView? {
        guard let retries else { return try rclone.call(command, arguments, work) }
        return try retries.run { try rclone.call(command, arguments, work) }
    }

    /// Returns an unused path for a file in transit.
    private func spoolPath() -> String {
        "\(rclone.spool.path)/\(Self.spooledCount.add(1, ordering: .relaxed).newValue)"
    }

    func prepare(_ directories: [String]) throws {
        _ = try call("operations/mkdir", ["fs": .string(root), "remote": ""], .request)
    }

    func put<Result>(
        _ name: String,
        _ body: (consuming FileDraft) throws -> Result
    ) throws -> Result {
        let path = spoolPath()
        defer { try? removeFile(path) }
        let result = try body(FileDraft(path, isDurable: false))
        let arguments: JSONValue = [
            "srcFs": .string(rclone.spool.path), "srcRemote": .string(Files.name(of: path)),
            "dstFs": .string(root), "dstRemote": .string(name), "_group": Rclone.transferGroup,
            "_config": ["Headers": .array(headers)],
        ]
        try fence?.confirmWrite(of: name)
        // rclone deletes a file whose upload fails, even if a successor has stored it meanwhile.
        // The other shared files are small, and a cancellation would only leave them truncated.
        let folder = Files.parent(of: name)
        let isMedia = folder == BackupTarget.Kind.media.rawValue || hexadecimalBytes(folder) != nil
        let work = Rclone.Work.upload(bytes: fileSize(path), cancelledBy: isMedia ? fence : nil)
        guard try call("operations/copyfile", arguments, work) != nil else {
            throw StorageError(
                message: "cannot store \(name); check that the bucket or directory exists"
            )
        }
        return result
    }

    func open(_ name: String, bytesMax: Int) throws -> FileStream {
        // A file that SFTP or WebDAV is replacing changes its size twice.
        for _ in 0..<2 {
            do { return try download(name, bytesMax: bytesMax) } catch let error as StorageError
                where retries == nil && error.fileChanged
            { continue }
        }
        return try download(name, bytesMax: bytesMax)
    }

    private func download(_ name: String, bytesMax: Int) throws -> FileStream {
        let path = spoolPath()
        defer { try? removeFile(path) }
        let poll: @Sendable () -> Void = {}
        try download(name, to: path, bytesMax: bytesMax, poll: isUrgent ? poll : nil)
        let file = try FileStream(path)
        guard file.count <= bytesMax else { throw sizeError(bytesMax) }
        return file
    }

    /// Writes a file sequentially to `path`, and calls `poll` every few milliseconds meanwhile.
    func download(
        _ name: String,
        to path: String,
        bytesMax: Int,
        poll: (@Sendable () -> Void)? = nil
    ) throws {
        let arguments: JSONValue = [
            "srcFs": .string(root), "srcRemote": .string(name), "_group": Rclone.transferGroup,
            "dstFs": .string(Files.parent(of: path)), "dstRemote": .string(Files.name(of: path)),
            // rclone 1.63 and later would write to another name, whose size nobody watches.
            "_config": ["Inplace": true],
        ]
        let work = Rclone.Work.download(to: path, bytesMax: bytesMax, poll: poll)
        guard try call("operations/copyfile", arguments, work) != nil else { throw MissingFile() }
    }

    func remove(_ name: String) throws {
        try fence?.confirm()
        let arguments: JSONValue = [
            "fs": .string(root), "remote": .string(name), "_group": Rclone.transferGroup,
            "_config": ["Headers": .array(headers)],
        ]
        _ = try call("operations/deletefile", arguments, .request)
    }

    /// Does nothing, because rclone uploads from a local spool and remote stores do not list
    /// partial uploads.
    func removeLeftovers(in directories: [String]) {}

    func uncheckedFiles(in directory: String) throws -> [(name: String, bytes: Int)] {
        let arguments: JSONValue = [
            "fs": .string(root), "remote": .string(directory),
            "opt": ["noModTime": true, "noMimeType": true, "filesOnly": true],
        ]
        guard let list = try call("operations/list", arguments, listing)?["list"] else {
            return []
        }
        return list.elements.compactMap { item -> (name: String, bytes: Int)? in
            guard let name = item["Name"]?.string else { return nil }
            return (name, Int(item["Size"]?.integer ?? .max))
        }
    }
}
