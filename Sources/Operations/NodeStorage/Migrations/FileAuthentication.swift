import Encryption
import Glibc
import KeyFiles
import KeyValue
import MessageLog
import Observability
import Platform
import Primitives
import Projections
import RocksKeyValue

/// The conversion of a data directory's files to the authenticated formats.
///
/// Release 0.9.0 authenticates no files. Release 0.10.0 converts the small files at the finalization
/// of its upgrade, and the databases at the next start. Its development versions reach feature
/// level 2 without either step. The node key ring records the progress, and each step can be
/// repeated after an interruption.
struct FileAuthentication {
    private let keyRings: NodeKeyRings
    private let partitions: Int

    init(_ keyRings: NodeKeyRings, partitions: Int) {
        self.keyRings = keyRings
        self.partitions = partitions
    }

    /// Returns the paths of the databases, which need not exist.
    static func databases(in directory: String) -> [String] {
        ["log", "state", SearchIndexService.directoryName].map { "\(directory)/\($0)" }
    }

    /// Returns whether the header of a database file has version 1. Unlike `isComplete`, this needs
    /// neither the root key nor a stopped node.
    static func hasOlderFiles(in directory: String) -> Bool {
        databases(in: directory).contains { path in
            ((try? RocksKeyValueStore.storedFiles(in: path)) ?? []).contains {
                (try? OpenFile("\(path)/\($0.name)", O_RDONLY).read(2, at: 8)) == [0, 1]
                    && $0.epoch != nil
            }
        }
    }

    var isComplete: Bool { keyRings.node.ring.authenticatedFiles == .all }

    /// Refuses an inspection that would have to convert the files, which cannot be undone. Call this
    /// before opening the key rings, which can rewrite them.
    static func checkIsComplete(in directory: String, root: SecretKey, isNew: Bool) throws {
        let ring = try NodeKeyRings.nodeRing(in: directory, root: root, isNew: isNew)
        guard ring.authenticatedFiles != .all else { return }
        throw StartFailure(
            .nodeVersion,
            "The files in \(directory) have an older format. Nothing was changed. Use the "
                + "release that wrote them, or run `warbler migrate` first. It also converts a "
                + "corrupt log."
        )
    }

    /// Moves the state store aside if a development version of release 0.10.0 can have written it, so
    /// that the node rebuilds it. Those versions derived fewer rows from the same log. Call this
    /// before `complete`, for a directory that already has feature level 2.
    func setOutdatedRowsAside(report: (String) -> Void) throws {
        let path = keyRings.seal.directory + "/state"
        guard keyRings.node.ring.authenticatedFiles == .nothing, NodeFiles.exists(path) else {
            return
        }
        // The rows may be the only intact copy of a Raft snapshot, so they must stay usable.
        try NodeFiles.dataKeys(of: keyRings.node.ring).authenticateFiles(in: path)
        try DatabaseCopy.remove(path + "-damaged")
        _ = try DatabaseCopy.setAside(path, at: path + "-damaged")
        report("The node rebuilds its state store. When it is ready, delete \(path)-damaged.")
    }

    /// Performs the remaining steps. The databases must be closed.
    func complete(report: (String) -> Void) throws {
        guard !isComplete else { return }
        if keyRings.node.ring.authenticatedFiles == .nothing {
            try authenticateWatermark()
            try keyRings.seal.activate(for: keyRings.node.ring.authenticating(.smallFiles))
            _ = try keyRings.node.change { $0.authenticating(.smallFiles) }
        }
        let keys = try NodeFiles.dataKeys(of: keyRings.node.ring)
        for path in Self.databases(in: keyRings.seal.directory) {
            report("Converting \(path) to the authenticated file format.")
            try keys.authenticateFiles(in: path)
        }
        _ = try keyRings.node.change { $0.authenticating(.all) }
    }

    /// Writes the watermark again, which adds its MAC. The node would otherwise ignore the file, and
    /// could not tell whether its log has lost entries.
    private func authenticateWatermark() throws {
        var file = try WatermarkFile(
            path: keyRings.seal.directory + "/mark",
            partitions: PartitionMap(count: partitions).groups.count,
            authenticator: FileAuthenticator(keyRings.node.ring)
        )
        if let watermark = file.found { try file.write(watermark) }
    }
}
