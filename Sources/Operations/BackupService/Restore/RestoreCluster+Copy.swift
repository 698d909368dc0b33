import BackupFormat
import Configuration
import KeyFiles
import KeyValue
import NodeStorage
import Platform
import Primitives
package import Queries
import RocksKeyValue

/// Restores a temporary copy that is only read. It never becomes a node, and opens no connection.
extension RestoreCluster {
    /// Restores a snapshot file into the empty data directory, and passes a reader to `body`.
    ///
    /// - Parameter progress: Frequently receives a description of the progress.
    package func withCopy<Value>(
        of snapshot: String,
        progress: (String) -> Void,
        _ body: (ReadService) throws -> Value
    ) throws -> Value {
        var reader = try SnapshotReader(snapshot, with: readKey().credentials)
        let manifest = reader.manifest
        var settings = configuration
        settings.server.name = manifest.serverName
        settings.partitions.count = Int(manifest.partitions)
        try claimDirectory()
        let root = try NodeFiles.rootKey(settings)
        let directory = RestoredDirectory(
            configuration: settings,
            mode: mode,
            root: root,
            keepsSessions: true
        )
        _ = try directory.fill(from: &reader, until: manifest.clock) { percent, _ in
            progress("Reading the snapshot: \(percent)% complete")
        }
        let files = try NodeFiles(
            settings,
            for: .readOnly,
            root: root,
            infoLog: { _, _ in },
            backgroundError: { _ in }
        )
        defer { try? files.close() }
        return try body(
            files.replay(
                settings,
                at: manifest.clock.wallTime,
                progress: { progress("Replaying the log: \($0) entries") },
                failed: { writeError("Warning: the snapshot contains unreadable data: \($0)") }
            )
        )
    }
}
