import Backups
import Configuration
import Encryption
import Homeserver
import KeyFiles
import KeyValue
import MessageLog
import NodeRuntime
import Partitions
import Primitives
import RocksKeyValue
import Platform

/// An empty data folder that becomes that of a cluster as something else has it: of one node, which others may join.
struct RestoredFolder {
    let configuration: Configuration
    let mode: StoreMode
    /// Read once: one from the environment is gone from there then.
    let root: RootKey

    /// - Parameter told: Hears once a second how much is done, and how many seconds are left.
    func fill<Source: RestoreSource & ~Copyable>(
        from reader: inout Source,
        until end: HybridTimestamp,
        told: (_ percent: Int, _ secondsLeft: Int) -> Void = {
            writeError("Restoring: \($0)% complete, about \($1) s remaining")
        }
    ) throws -> RestoredLogs {
        let directory = configuration.data.directory
        var manifest = reader.manifest
        var later = try reader.laterHistory()
        if let last = later?.manifest {
            // Its record comes along, with the keys that seal it: none of its numbers is given out again.
            manifest.incarnation = max(manifest.incarnation, last.incarnation)
            manifest.lastNode = max(manifest.lastNode, last.lastNode)
            manifest.keyLogEnd = max(manifest.keyLogEnd, last.keyLogEnd)
            manifest.nextKeyID = max(manifest.nextKeyID, last.nextKeyID)
        }
        let identity = FolderIdentity(
            serverName: manifest.serverName,
            partitions: Int(manifest.partitions),
            mode: mode.name
        )
        try identity.write(in: directory)
        try NodeFiles.makeFolder(directory + "/keys")
        let (high, low) = (manifest.cluster.high, manifest.cluster.low)
        let ring = try ClusterRingFile(directory: directory + "/keys").create(
            ClusterRing.create(
                withUnsafeBytes(of: (high.bigEndian, low.bigEndian)) { Array($0) },
                epoch: manifest.wrapEpoch + 1,
                root: root.secret,
                milliseconds: WallTime.now.milliseconds,
                random: Entropy.bytes
            )
        )
        var settings = configuration
        settings.partitions.count = Int(manifest.partitions)
        let files = try NodeFiles(
            settings,
            mode,
            for: .filling,
            root: root,
            infoLog: { _, _ in },
            backgroundError: { _ in }
        )
        var writer = RestoredLogs(manifest, until: end, in: files.log, under: ring.wrapper)
        writer.agreed = reader.agreed
        writer.record.owed = try reader.owedLines()
        writer.record.isOfLaterHistory = later != nil
        var media = RestoredMedia(directory)
        let begun = WallTime.now
        var lastTold = begun
        while let item = try reader.next() {
            switch item {
            case .keys(let keys):
                try writer.take(keys)
                writer.revived = reader.revivedIDs
            case .records(let partition, let entries) where reader.isLater:
                try writer.noteLater(entries, of: partition)
            case .records(let partition, let entries):
                if partition != .audit { try writer.take(entries, of: partition) }
                if later == nil { try writer.takeRecord(from: entries, of: partition) }
            case .blob(let name, let isLast, let bytes):
                try media.take(bytes, of: name, isLast: isLast)
            case .manifest, .end: break
            }
            let now = WallTime.now
            guard now > lastTold.adding(milliseconds: 1_000) else { continue }
            lastTold = now
            let left = Int(
                Double(now.milliseconds(since: begun)) / 1_000 * (1 / max(reader.part, 0.001) - 1)
            )
            told(Int(reader.part * 100), left)
        }
        let firstLaterKey = reader.manifest.nextKeyID
        while let item = try later?.next() {
            switch item {
            case .keys(let keys): try writer.take(keys.filter { $0.id >= firstLaterKey })
            case .records(let partition, let entries):
                try writer.takeRecord(from: entries, of: partition)
            case .blob, .manifest, .end: break
            }
        }
        writer.record.trouble = later == nil ? reader.recordTrouble : later?.recordTrouble
        writer.filesDamaged =
            try media.damaged
            + media.copy(from: reader) { percent in
                guard WallTime.now > lastTold.adding(milliseconds: 1_000) else { return }
                lastTold = WallTime.now
                let left =
                    Double(lastTold.milliseconds(since: begun)) / 1_000 * Double(100 - percent)
                    / Double(percent + 1)
                told(percent, Int(left))
            }
        let marks = try writer.finish()
        try files.log.flush(wait: true)
        try files.mark.keep(marks)
        try files.close()
        return writer
    }
}
