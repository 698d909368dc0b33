import AdminProtocol
import BackupFormat
import NodeStorage
import Platform
import Primitives

/// The location into which a restore puts the uploaded files.
struct NewMediaStore {
    let target: String
    /// The text form of `RemoteSettings`, or an empty string for a directory.
    let access: String
    let storage: any BackupStorage
    /// The history ID of the restored cluster. All attempts in one data directory use the same ID,
    /// so that they own the objects of an interrupted attempt.
    let historyID: UInt64

    /// Opens the location with a remote from the recovery file or the rclone configuration.
    ///
    /// - Parameter directory: A directory that is kept until the restore is complete.
    init(_ name: String, of recovery: RecoveryFile, directory: String, spool: String) throws {
        var current = recovery
        current.asOf = nil
        storage = try current.open(name, spoolParent: spool).storage
        let source = try current.fileSource(name)
        (target, access) = (source.target, source.access)
        if !source.access.isEmpty {
            try RemoteSettings(section: source.access).checkSuitsNewTarget()
        }
        let path = directory + "/history"
        let earlier = try readSmallFile(path).flatMap {
            UInt64(String(decoding: $0, as: UTF8.self))
        }
        historyID = earlier ?? .random(in: 1 ... .max)
        try replaceFile(Array("\(historyID)".utf8), at: path)
    }

    /// Marks the location for the timeline that follows `manifest`. Throws if it has another owner.
    func claim(after manifest: SnapshotManifest) throws -> MediaBucket {
        let owner = MediaBucket.owner(
            cluster: manifest.cluster.description,
            timeline: manifest.timelineNumber + 1,
            historyID: historyID
        )
        return try Self.using { try MediaBucket.claim(storage, for: owner) }
    }

    /// Reports the errors of `body` as errors of the store, so that the backup is not blamed.
    static func using<Value>(_ body: () throws -> Value) throws -> Value {
        do { return try body() } catch {
            throw StartFailure(
                .mediaStore,
                "Nothing was restored. Cannot use the location in --media-store: \(error)"
            )
        }
    }
}
