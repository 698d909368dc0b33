package import AdminProtocol
package import Blobs
package import Configuration
import Dispatch
package import Encryption
package import GatewayCore
import Homeserver
import KeyValue
import Keyspace
package import Logging
package import Media
import MultiRaft
import Observability
import Partitions
package import Primitives
import Synchronization
import Platform

/// Sees to it that this node has every uploaded file that the rows name, and no other.
///
/// `@unchecked Sendable`: what varies belongs to the queue, but for what has a lock.
package final class BlobKeeper: @unchecked Sendable {
    private static let fetchedTogether = 1_000
    private static let retrySeconds = 30
    /// Between two looks at a part of the folder.
    private static let sweepSeconds = 1_800
    /// A file may be here before the row that names it: for as long as an upload takes, or a node is behind.
    private static let strayMilliseconds: UInt64 = 24 * 3_600_000

    /// Bytes of all files, as they were found last.
    private final class Weight: Sendable {
        let bytes = Atomic<UInt64>(0)
    }

    /// A file that the rows name, and that this node has not got as it should be.
    private struct Lack: Sendable {
        /// There is a copy here, and it is damaged.
        var isDamaged = false
        /// No other node has it either: nobody can wait for it.
        var isNowhere = false
    }

    package let library: MediaLibrary
    private let node: RocksNode
    private let folder: BlobFolder
    private let exchange: BlobExchange
    private let disk: DiskReserve
    private let logger: Logger
    private let queue = DispatchQueue(label: "wbl-media", qos: .utility)
    private var timer: (any DispatchSourceTimer)?
    /// Up to where each partition's notes were heeded.
    private var seen: [PartitionID: LogIndex] = [:]
    private var seconds = 0
    private var round: UInt8 = 0
    private let keepMilliseconds: UInt64
    private let weight: Weight
    private let gateway = Mutex<Gateway?>(nil)
    private let lacks = Mutex<[Digest: Lack]>([:])
    private let others: @Sendable () -> Set<NodeID>
    private let isStopped = Atomic(false)

    package init(
        _ node: RocksNode,
        _ folder: BlobFolder,
        _ exchange: BlobExchange,
        others: @escaping @Sendable () -> Set<NodeID>,
        _ thumbnails: Thumbnailer,
        _ disk: DiskReserve,
        _ settings: Configuration.Media,
        _ logger: Logger
    ) {
        let (weight, bytesMax) = (Weight(), UInt64(settings.bytes))
        self.weight = weight
        keepMilliseconds = UInt64(settings.keepDays) * 24 * 3_600_000
        self.node = node
        self.folder = folder
        self.exchange = exchange
        self.others = others
        self.disk = disk
        self.logger = logger
        library = MediaLibrary(
            folder,
            exchange,
            thumbnails,
            isEnough: { node.isMajority($1, of: $0) },
            hasSpace: { disk.level == .enough && weight.bytes.load(ordering: .relaxed) < bytesMax }
        )
    }

    /// Files that no node has.
    package var lost: Int { lacks.withLock { $0.values.count(where: \.isNowhere) } }

    /// For `warbler status`: missing ones are named by the rows, and on their way.
    package var figures: AdminValue {
        [
            "bytes": .integer(Int64(clamping: weight.bytes.load(ordering: .relaxed))),
            "missing": .integer(Int64(missing)),
            "lost": .integer(Int64(lost)),
        ]
    }

    private var missing: Int { lacks.withLock { $0.values.count { !$0.isNowhere } } }

    /// Whether no node has a file as it should be.
    package func isLost(_ blob: Digest) -> Bool { lacks.withLock { $0[blob]?.isNowhere == true } }

    /// Counts the files that were named before this was called, and those that are still to come; calls back with nil
    /// where this node cannot tell.
    package func count(_ done: @escaping @Sendable (FileCensus.Count?) -> Void) {
        node.readBarrier(node.map.all) { [self] trouble in
            guard trouble == nil else { return done(nil) }
            queue.async { [self] in
                let isKnown = node.map.all.reduce(true) { heed($1) && $0 }
                let named = try? node.map.all.reduce(0 as UInt64) { sum, partition in
                    try node.view().reader(partition).mediaTallies()
                        .reduce(sum) { $0 + $1.row.files }
                }
                guard isKnown, let named else { return done(nil) }
                done(FileCensus.Count(named: named, missing: UInt64(missing)))
            }
        }
    }

    /// What is here of a file is not what was written. Calls back with whether a good copy came from another node.
    package func mend(_ blob: Digest, _ done: @escaping @Sendable (Bool) -> Void) {
        let isNews = lacks.withLock { lacks in
            defer { lacks[blob, default: Lack()].isDamaged = true }
            return lacks[blob] == nil
        }
        if isNews {
            logger.record(
                .warning,
                "corrupt media file; requesting a copy from other nodes",
                [.file: LogValue("media/\(blob)")]
            )
        }
        fetch(blob, done)
    }

    /// - Parameter gateway: removes what is over.
    package func start(_ gateway: Gateway) {
        self.gateway.withLock { $0 = gateway }
        queue.async { [self] in
            for partition in node.map.all { heed(partition) }
            weigh()
        }
        let timer = DispatchSource.makeTimerSource(queue: queue)
        timer.schedule(
            deadline: .now() + .seconds(Self.retrySeconds),
            repeating: .seconds(Self.retrySeconds)
        )
        timer.setEventHandler { [self] in everySoOften() }
        timer.resume()
        self.timer = timer
    }

    package func stop() {
        isStopped.store(true, ordering: .relaxed)
        timer?.cancel()
        queue.sync {}
    }

    /// Something happened to a partition's files.
    package func look(at partition: PartitionID) { queue.async { [self] in heed(partition) } }

    // MARK: On the queue

    /// Returns whether it knows all that is to be known.
    @discardableResult
    private func heed(_ partition: PartitionID) -> Bool {
        do {
            return try node.readBlobNotes(of: partition, behind: seen[partition] ?? .zero) {
                guard !isStopped.load(ordering: .relaxed) else { return false }
                for note in $0 { heed(note) }
                seen[partition] = $1
                return true
            }
        } catch {
            // The rows are damaged, or closed: others say so.
            if let error = error as? StoreError, [.closed, .busy, .withheld].contains(error.code) {
                return false
            }
            logger.record(
                .warning,
                "cannot read media metadata",
                [.partition: LogValue(partition.description), .reason: LogValue("\(error)")]
            )
        }
        return false
    }

    private func heed(_ note: BlobNote) {
        guard note.size != nil else {
            lacks.withLock { _ = $0.removeValue(forKey: note.blob) }
            library.thumbnails.forget(note.blob)
            return exchange.forget(note.blob)
        }
        guard !folder.has(note.blob) else { return }
        lacks.withLock { $0[note.blob] = Lack() }
        fetch(note.blob)
    }

    private func fetch(_ blob: Digest, _ done: @escaping @Sendable (Bool) -> Void = { _ in }) {
        guard disk.level == .enough else { return done(false) }
        let isDamaged = lacks.withLock { $0[blob]?.isDamaged == true }
        exchange.fetch(blob, isUrgent: false, replacing: isDamaged) { [weak self] fetched in
            self?.note(fetched, blob)
            done(fetched == .here)
        }
    }

    private func note(_ fetched: BlobExchange.Fetched, _ blob: Digest) {
        switch fetched {
        case .here: lacks.withLock { _ = $0.removeValue(forKey: blob) }
        case .missing(let nodes):
            // A node that is away may have it.
            let isNowhere = others().isSubset(of: nodes)
            lacks.withLock { $0[blob]?.isNowhere = isNowhere }
        }
    }

    /// What did not come, in no order: those that nobody has must not keep others waiting.
    private func fetchAgain() {
        let all = lacks.withLock { Array($0) }.shuffled()
        let awaited = all.filter { !$0.value.isNowhere } + all.filter(\.value.isNowhere)
        for (blob, _) in awaited.prefix(Self.fetchedTogether) { fetch(blob) }
    }

    private func everySoOften() {
        seconds += Self.retrySeconds
        fetchAgain()
        weigh()
        guard seconds >= Self.sweepSeconds else { return }
        seconds = 0
        removeExpired()
        sweep(round)
        round = (round + 1) % 16
    }

    private func weigh() {
        let sum = try? node.map.all.reduce(0 as UInt64) { sum, partition in
            try node.view().reader(partition).mediaTallies().reduce(sum) { $0 + $1.row.bytes }
        }
        if let sum { weight.bytes.store(sum, ordering: .relaxed) }
    }

    /// Each partition's leader sees to those of its people.
    private func removeExpired() {
        guard let gateway = gateway.withLock({ $0 }) else { return }
        let led = node.partitions().filter(\.isLeader).map(\.partition)
            .filter(node.map.all.contains)
        guard !led.isEmpty else { return }
        // All rooms are read for them: once. Where they cannot be told, no age limit holds; who was erased is forgotten
        // all the same.
        let faces =
            keepMilliseconds > 0
            ? try? gateway.waiting { try await gateway.picturesOfRooms() } : nil
        let now = WallTime.now
        let limit = faces == nil ? nil : now.subtracting(milliseconds: keepMilliseconds)
        for partition in led {
            guard !isStopped.load(ordering: .relaxed) else { return }
            do {
                try gateway.waiting {
                    try await gateway.removeExpiredMedia(
                        in: partition,
                        before: limit,
                        sparing: faces ?? []
                    )
                }
            } catch {
                logger.record(
                    .warning,
                    "cannot delete expired media; will retry",
                    [
                        .partition: LogValue(partition.description),
                        .reason: LogValue("\(error)"),
                    ]
                )
            }
        }
    }

    /// Removes what no row names, of a sixteenth of all files: uploads that were given up, and what came back with a
    /// backup.
    private func sweep(_ part: UInt8) {
        var strays: Set<Digest> = []
        for first in part << 4...part << 4 | 15 {
            strays.formUnion(folder.names(beginningWith: first, olderThan: Self.strayMilliseconds))
        }
        guard !strays.isEmpty, let gateway = gateway.withLock({ $0 }) else { return }
        do {
            // A replica that is behind, or made anew, names few: what it has yet to learn of is no stray.
            let node = node
            try gateway.waiting { try await node.readBarrier(node.map.all) }
            for partition in node.map.all {
                try node.readBlobNotes(of: partition) { notes, _ in
                    for note in notes where note.size != nil { strays.remove(note.blob) }
                    return !isStopped.load(ordering: .relaxed)
                }
            }
        } catch { return }
        guard !isStopped.load(ordering: .relaxed) else { return }
        for blob in strays { folder.remove(blob) }
    }
}
