import KeyFiles
import MatrixModel
import Platform
package import Primitives

extension BackupTarget {
    /// Returns a read-only view of the target as it was at the start of a second. Only the times
    /// that the storage has recorded decide what the view contains.
    ///
    /// - Throws: `ArchiveError.unrecognized` if the target keeps no old versions.
    package func asOf(_ time: WallTime) throws -> BackupTarget {
        guard let bucket = S3Bucket(storage), try bucket.versioning() != .never else {
            throw ArchiveError.unrecognized(Self.asOfRequirement)
        }
        return BackupTarget(EarlierBucket(bucket: bucket, time: time))
    }

    /// The error text for a source that cannot be read as of an earlier time.
    package static let asOfRequirement =
        "--as-of needs an S3 bucket with versioning, reached directly or through an alias; for "
        + "other storage, see `warbler guide Restore#restore-after-an-attack`"

    /// Whether the storage confirms that it keeps every overwritten file. This sends a request.
    package var keepsVersions: Bool { (try? S3Bucket(storage)?.versioning()) == .enabled }

    /// Writes a test file and tries to backdate and destroy it.
    ///
    /// - Returns: The reason why the target is not protected, or nil if the storage has refused.
    package func missingProtection() throws -> String? {
        guard let bucket = S3Bucket(storage) else { return "it is not an S3 bucket" }
        guard try bucket.versioning() == .enabled else { return "versioning is off" }
        return try bucket.attackTestFile()
    }
}

/// The S3 bucket that contains a target.
///
/// rclone 1.60 finds an old version of a single object only from the top of the bucket. All paths
/// therefore start there, and aliases are resolved here.
struct S3Bucket: Sendable {
    /// The versioning states, as rclone names them.
    enum Versioning: String {
        case enabled = "Enabled"
        case suspended = "Suspended"
        case never = "Unversioned"
    }

    /// One version of a file. `allVersions` opens it by its path.
    struct Version: Sendable {
        let path: String
        let bytes: Int64
    }

    private let storage: RemoteStorage
    private let remote: String
    private let name: String
    /// The directory of the target. It is empty or ends with a slash.
    let prefix: String

    /// Returns nil unless the storage is an S3 remote or a plain alias of one.
    init?(_ storage: any BackupStorage) {
        guard let storage = storage as? RemoteStorage else { return nil }
        var (remote, path) = (RemoteSettings.name(at: 0), storage.rclone.path)
        var isS3 = false
        // A remote refers only to later ones.
        for (index, settings) in storage.rclone.settings.remotes.enumerated()
        where RemoteSettings.name(at: index) == remote {
            isS3 = settings["type"] == "s3"
            if settings["type"] == "alias", let (next, parent) = settings["remote"]?.cut(at: ":") {
                (remote, path) = (next, parent + "/" + path)
            }
        }
        let parts = path.split(separator: "/")
        guard isS3, let name = parts.first else { return nil }
        self.storage = storage
        self.remote = remote
        self.name = String(name)
        prefix = parts.dropFirst().map { "\($0)/" }.joined()
    }

    /// Returns the whole bucket with additional rclone settings.
    func opened(with settings: String) -> RemoteStorage {
        var opened = storage
        opened.root = "\(remote),\(settings):\(name)"
        opened.listing = .versionListing
        return opened
    }

    var allVersions: RemoteStorage { opened(with: "versions=true") }

    func versioning() throws -> Versioning {
        let arguments: JSONValue = ["command": "versioning", "fs": .string(allVersions.root)]
        let state = try storage.call("backend/command", arguments, .request)?["result"]?.string
        return Versioning(rawValue: state ?? "") ?? .never
    }

    /// Lists the versions in a directory of the target that the storage received after a time.
    func versions(in directory: String, after time: WallTime) throws -> [Version] {
        let seconds = max(WallTime.now, time).milliseconds(since: time) / 1_000 + 1
        let arguments: JSONValue = [
            "fs": .string(allVersions.root), "remote": .string(prefix + directory),
            "opt": ["noModTime": true, "noMimeType": true, "filesOnly": true],
            "_filter": ["MaxAge": .string("\(seconds)s")],
        ]
        guard let list = try storage.call("operations/list", arguments, .versionListing)?["list"]
        else { return [] }
        return list.elements.compactMap { item -> Version? in
            guard let path = item["Path"]?.string else { return nil }
            return Version(path: path, bytes: item["Size"]?.integer ?? .max)
        }
    }

    /// Returns a description of the first attack that succeeds, or nil.
    fileprivate func attackTestFile() throws -> String? {
        let directory = "protection-test/" + hexadecimal(Entropy.bytes(8))
        let file = directory + "/file"
        let past = WallTime(milliseconds: 1_000_000_000_000)
        // MinIO obeys these headers whatever the policy says. No other request uses this root.
        var hostile = opened(with: "versions=false")
        hostile.headers = [
            ["Key": "X-Minio-Source-Mtime", "Value": .string(utc(past))],
            ["Key": "X-Minio-Force-Delete", "Value": "true"],
        ]
        try hostile.write(Array("Warbler tries to delete this.\n".utf8), as: prefix + file)
        _ = try isRefused { try hostile.remove(prefix + file) }
        try storage.remove(file)
        guard let kept = try versions(in: directory, after: .zero).first,
            try isRefused({ try allVersions.remove(kept.path) })
        else { return "the credentials can delete old versions" }
        // A MinIO server that receives these headers also extracts archives over old versions.
        let recent = try versions(in: directory, after: past.adding(milliseconds: 86_400_000))
        return recent.isEmpty ? "the credentials can backdate and replace versions" : nil
    }

    /// Returns whether a policy or Object Lock prevents a deletion. Other failures prove nothing.
    private func isRefused(_ deletion: () throws -> Void) throws -> Bool {
        do { try deletion() } catch let error as StorageError {
            let refusals = ["AccessDenied", "WORM protected", "Object Lock"]
            guard refusals.contains(where: { error.message.contains($0) }) else { throw error }
            return true
        }
        return false
    }
}

/// A target in a versioned bucket, as it was at an earlier time.
struct EarlierBucket: BackupStorage {
    private static let readOnly = StorageError(message: "an earlier state of a target is read-only")

    let isRemote = true
    let bucket: S3Bucket
    let time: WallTime
    /// The listing of the manifests, which is slow because it passes all deleted ones.
    private let manifests = Shared<[(name: String, bytes: Int)]?>(nil)

    private var view: RemoteStorage { bucket.opened(with: "version_at='\(utc(time))'") }

    func open(_ name: String, bytesMax: Int) throws -> FileStream {
        try view.open(bucket.prefix + name, bytesMax: bytesMax)
    }

    func uncheckedFiles(in directory: String) throws -> [(name: String, bytes: Int)] {
        let isManifests = directory == BackupTarget.Kind.manifests.rawValue
        if isManifests, let known = manifests.withLock({ $0 }) { return known }
        let files = try view.uncheckedFiles(in: bucket.prefix + directory)
        if isManifests { manifests.withLock { $0 = files } }
        return files
    }

    func prepare(_ directories: [String]) throws { throw Self.readOnly }
    func remove(_ name: String) throws { throw Self.readOnly }
    func removeLeftovers(in directories: [String]) throws { throw Self.readOnly }

    func put<Result>(
        _ name: String,
        _ body: (consuming FileDraft) throws -> Result
    ) throws -> Result {
        throw Self.readOnly
    }
}
