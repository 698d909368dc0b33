import Backups
import Blobs
import Encryption
import Homeserver
import Keyspace
import MultiRaft
import NodeRuntime
import Primitives
import Platform

/// Has one target hold the uploaded files that the records there name. Of one target's queue.
struct MediaShipper {
    /// At a time: what people say does not wait for their pictures.
    private static let milliseconds: UInt64 = 10_000
    /// What is damaged here, and on no other node any better, is tried again after this.
    private static let damagedMilliseconds: UInt64 = 600_000

    private let source: SnapshotSource
    /// Up to where each partition's notes were heeded; empty before the first look.
    private var seen: [PartitionID: LogIndex] = [:]
    private struct Owed {
        let blob: Digest
        let since: WallTime
    }

    /// Files that are to go there, the newest last.
    private var owed: [Owed] = []
    /// Files that are to go from there.
    private var gone: [Digest] = []
    /// Files that wait for a good copy, and until when.
    private let damaged = Shared<[Digest: MonotonicTime]>([:])

    init(_ source: SnapshotSource) { self.source = source }

    /// Whether there is anything to do, but for what this node lacks.
    var isBehind: Bool { !gone.isEmpty || owed.contains { isReady($0.blob) } }

    /// Files that the target is still to get. What no node has can be waited for by nobody.
    var waiting: BackupManifest.Files {
        let waiting = owed.filter { source.keeper?.isLost($0.blob) != true }
        return .init(waiting: waiting.count, since: waiting.map(\.since).min() ?? .zero)
    }

    private func isReady(_ blob: Digest) -> Bool {
        source.media.has(blob)
            && damaged.withLock { $0[blob] ?? .zero } <= MonotonicTime.now
    }

    /// Ships what came, and removes what went, as far as there is time.
    mutating func ship(to target: BackupTarget, _ goOn: () throws -> Void) throws {
        var there: [Digest: Int]?
        if seen.isEmpty {
            try target.prepareMedia()
            there = try target.media()
        }
        try look(there)
        let end = MonotonicTime.now.adding(milliseconds: Self.milliseconds)
        while let blob = gone.last, MonotonicTime.now < end {
            try goOn()
            try target.remove(blob)
            gone.removeLast()
        }
        // It may still be on its way from another node.
        var lacking: [Owed] = []
        while let next = owed.last, MonotonicTime.now < end {
            try goOn()
            if try !isReady(next.blob) || !put(next.blob, to: target) { lacking.append(next) }
            owed.removeLast()
        }
        owed = lacking + owed
    }

    /// One file that cannot be read keeps nothing else from being shipped.
    private func put(_ blob: Digest, to target: BackupTarget) throws -> Bool {
        do {
            try target.put(blob, from: source.media)
            return true
        } catch let error as BlobError {
            // A disk that cannot read it is no better than one that has something else.
            guard error.cause != .missing else { return false }
            let later = MonotonicTime.now.adding(milliseconds: Self.damagedMilliseconds)
            damaged.withLock { $0[blob] = later }
            source.keeper?.mend(blob) { [damaged] isMended in
                if isMended { damaged.withLock { $0[blob] = nil } }
            }
            return false
        }
    }

    /// - Parameter there: What the target has, at the first look.
    private mutating func look(_ there: [Digest: Int]?) throws {
        let now = WallTime.now
        for partition in source.node.map.all {
            let behind = seen[partition] ?? .zero
            try source.node.readBlobNotes(of: partition, behind: behind) { notes, end in
                for note in notes {
                    guard let size = note.size else {
                        owed.removeAll { $0.blob == note.blob }
                        if there.map({ $0[note.blob] != nil }) ?? true { gone.append(note.blob) }
                        continue
                    }
                    let bytes = BlobFolder.fileSize(of: Int(clamping: size))
                    if there?[note.blob] != bytes { owed.append(Owed(blob: note.blob, since: now)) }
                }
                seen[partition] = end
                return true
            }
            if seen[partition] == nil { seen[partition] = .zero }
        }
    }
}
