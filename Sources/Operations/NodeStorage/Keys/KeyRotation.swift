package import AdminProtocol
package import Configuration
import Encryption
import Homeserver
import KeyFiles
package import Logging
import MultiRaft
import Observability
import Platform
package import Primitives
import RocksKeyValue
import Synchronization

/// The rotation of a node's data key, on request or when the current key reaches its maximum age.
/// Existing files keep the epoch with which they were written, and new files use the new epoch.
package final class KeyRotation: Sendable {
    private let files: NodeFiles
    private let node: RocksNode
    private let logger: Logger
    private let days: Int
    /// The lock that serialises manual and scheduled rotations.
    private let lock = Mutex(())

    package init(
        _ configuration: Configuration,
        _ files: NodeFiles,
        _ node: RocksNode,
        _ logger: Logger
    ) {
        self.files = files
        self.node = node
        self.logger = logger
        days = configuration.keys.rotationDays
    }

    /// Starts a new data key epoch and returns its number. The cluster's wrap epochs change
    /// separately, during key erasure (see `KeyErasure`).
    package func rotate() throws -> UInt32 {
        try lock.withLock { _ in try begin() }
    }

    private func begin() throws -> UInt32 {
        try makeRoom()
        let ring = try files.nodeRing.change { ring in
            ring.rotating(.data, milliseconds: WallTime.now.milliseconds, random: Entropy.bytes)
        }
        let current = ring.current(.data)
        // The key ring must be durable before any file is written with the new key.
        try files.dataKeys.add(current)
        try files.dataKeys.setCurrent(current.epoch)
        logger.log(.notice, "data key rotated", [.epoch: LogValue(current.epoch)])
        return current.epoch
    }

    /// Removes the epochs that no file uses, if the node holds the maximum number of epochs.
    private func makeRoom() throws {
        let epochs = files.nodeRing.ring.epochs(of: .data)
        guard epochs.count >= DataKeyring.epochsMax else { return }
        let named = try files.referencedDataEpochs()
        // A file that is being created may use one of the newest epochs.
        let unused = epochs.dropLast(Self.epochsSpared).filter { !named.contains($0) }
        guard !unused.isEmpty else {
            throw KeyError(
                .keyringState,
                "The key ring is full, and its \(epochs.count) data keys are still in use",
                remedy:
                    "Delete the *-before-loss-* and log-damaged-* directories that you no longer need "
                    + "from the data directory"
            )
        }
        _ = try files.nodeRing.change { ring throws(KeyError) in
            try ring.dropping(.data, epochs: unused)
        }
        for epoch in unused { try files.dataKeys.remove(epoch: epoch) }
        logger.log(
            .notice,
            "unused data keys removed",
            [.count: LogValue(unused.count)]
        )
    }

    private static let epochsSpared = 8

    /// The time at which the current epoch must be rotated.
    package var due: WallTime {
        WallTime(milliseconds: files.nodeRing.ring.current(.data).createdMilliseconds)
            .adding(milliseconds: UInt64(days) * millisecondsPerDay)
    }

    /// Rotates the key if it is due. This is cheap to call periodically. A failure is logged and
    /// retried at the next call.
    ///
    /// - Returns: False if the rotation failed, which is logged.
    package func rotateIfDue(now: WallTime) -> Bool {
        do {
            try lock.withLock { _ in
                guard now >= due else { return }
                try files.auditSpool.add(AuditEvent("keys.rotate", .begun))
                _ = try begin()
                try files.auditSpool.add(AuditEvent("keys.rotate"))
            }
            return true
        } catch {
            let code = (error as? KeyError)?.code ?? .keyringIO
            logger.log(
                .error,
                "data key rotation failed",
                [.code: LogValue(code), .reason: LogValue("\(error)")]
            )
            return false
        }
    }

    /// Returns the epochs of both key rings, their creation times and the files that use them. The
    /// result contains no key material.
    package func status(erasure: Erasure) throws -> KeysStatusResponse {
        let ring = self.files.nodeRing.ring
        var files: [UInt32: (count: Int64, bytes: Int64)] = [:]
        var stored = try [self.files.log, self.files.state].flatMap {
            try RocksKeyValueStore.storedFiles(in: $0.path)
        }
        // The directory of the search index may be absent at any time.
        let index = self.files.directory + "/" + SearchIndexService.directoryName
        stored += (try? RocksKeyValueStore.storedFiles(in: index)) ?? []
        for file in stored {
            guard let epoch = file.epoch else { continue }
            files[epoch, default: (0, 0)].count += 1
            files[epoch, default: (0, 0)].bytes += Int64(file.bytes)
        }
        let current = ring.current(.data)
        let epochs = ring.keys.filter { $0.kind == .data }.map { key in
            KeysStatusResponse.DataEpoch(
                epoch: Int64(key.epoch),
                createdAt: Int64(clamping: key.createdMilliseconds),
                files: files[key.epoch]?.count ?? 0,
                bytes: files[key.epoch]?.bytes ?? 0,
                current: key.epoch == current.epoch
            )
        }
        let cluster = node.keys.ring
        return KeysStatusResponse(
            generation: Int64(ring.generation),
            currentDataEpoch: Int64(current.epoch),
            rotationDays: Int64(days),
            nextRotationAt: Int64(clamping: due.milliseconds),
            dataEpochs: epochs,
            cluster: cluster.clusterName,
            clusterGeneration: Int64(cluster.generation),
            wrapEpochs: wrapEpochs(of: cluster),
            erasure: erasure.isFinal ? "complete" : "in_progress",
            erasurePendingNodes: erasure.nodes
        )
    }

    private func wrapEpochs(of ring: ClusterKeyRing) -> [KeysStatusResponse.WrapEpoch] {
        let current = ring.currentWrapKey.epoch
        return ring.epochs.map { held in
            .init(
                epoch: Int64(held.epoch.number),
                fingerprint: held.epoch.fingerprintText,
                createdAt: Int64(clamping: held.createdMilliseconds),
                inUse: held.state == .inUse,
                current: held.epoch == current
            )
        }
    }
}

extension DataKeyring {
    /// Adds a key from the node's key ring.
    func add(_ key: KeyRingEntry) throws {
        try key.secret.withExposedBytes { bytes in try add(epoch: key.epoch, key: bytes) }
    }
}
