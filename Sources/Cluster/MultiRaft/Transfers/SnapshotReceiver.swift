import Encryption
import Homeserver
import KeyValue
import MessageLog
import Partitions
import Primitives
import Projections
import RaftSnapshots

/// The downloader of the Raft snapshots that this node's replicas need.
///
/// Each chunk is verified, stored in the `log` database and loaded into a new generation of rows as
/// it arrives. Further chunks are requested only then, which bounds the memory.
struct SnapshotReceiver<Store: KeyValueStore> {
    /// A snapshot whose description has arrived.
    private struct Loading {
        let snapshot: RaftSnapshot
        let lease: RowSpaceLeases.Lease
        var loader: RaftSnapshotLoader
    }

    /// A download whose lease exists until the replica has installed or discarded the snapshot.
    private struct Finished {
        weak var lease: RowSpaceLeases.Lease?
    }

    /// The maximum number of requests in flight to one node. Their responses must fit into that
    /// node's send queue.
    private static var requestsMax: Int { 16 }
    /// The bounds of the request timeout, which is otherwise three times the last response time.
    private static var timeoutMilliseconds: ClosedRange<UInt64> { 1_000...60_000 }
    /// The time after which a download is abandoned if the leader no longer offers a snapshot.
    private static var demandMilliseconds: UInt64 { 30_000 }
    /// The delay after a snapshot was unusable.
    private static var pauseMilliseconds: UInt64 { 10_000 }
    /// The bytes written between syncs. A large backlog would delay the next log write.
    private static var syncBytes: Int { 8 << 20 }

    private unowned let node: Node<Store>
    private var downloads: [PartitionID: SnapshotDownload] = [:]
    private var loading: [PartitionID: Loading] = [:]
    private var finished: [PartitionID: Finished] = [:]
    private var pausedUntil: [PartitionID: MonotonicTime] = [:]
    private var responseMilliseconds: [NodeID: UInt64] = [:]
    private var unsyncedBytes = 0

    init(_ node: Node<Store>) { self.node = node }

    var isIdle: Bool { downloads.isEmpty }

    // MARK: Requests

    /// Begins or continues the download that a replica requests.
    mutating func take(_ demand: SnapshotDemand) throws {
        let (partition, now) = (demand.partition, node.time.monotonic())
        if let known = downloads[partition], known.demand.replica != demand.replica {
            try end(partition)
        }
        guard downloads[partition] == nil else {
            downloads[partition]?.demand = demand
            downloads[partition]?.demandedAt = now
            return
        }
        guard now >= pausedUntil[partition] ?? .zero, finished[partition]?.lease == nil
        else { return }
        try isolatingFailures(of: partition) { receiver in
            // The first write of a new replica deletes all chunks, so it must precede the download.
            // The demand may also be older than an installation.
            let log = try receiver.node.storedLog(partition, in: receiver.node.logStore.view())
            guard log.hardState.replica == demand.replica, log.base.index < demand.offer.tail.index
            else { return }
            receiver.downloads[partition] = SnapshotDownload(demand, now: now)
        }
    }

    /// Repeats overdue requests and abandons obsolete downloads.
    ///
    /// - Parameter now: A time before which all responses have been processed.
    mutating func expire(now: MonotonicTime) throws {
        let bounds = Self.timeoutMilliseconds
        for partition in downloads.keys.sorted() {
            downloads[partition]?.expireRequests(now: now) { [responseMilliseconds] in
                min(max(3 * (responseMilliseconds[$0] ?? 0), bounds.lowerBound), bounds.upperBound)
            }
            guard let download = downloads[partition] else { continue }
            let deadline = download.demandedAt.adding(milliseconds: Self.demandMilliseconds)
            if download.isSuperseded || deadline < now { try end(partition) }
        }
    }

    /// Sends as many requests as the limit allows. Earlier partitions finish first.
    mutating func sendRequests() {
        guard !isIdle else { return }
        let now = node.time.monotonic()
        var counts: [NodeID: Int] = [:]
        for download in downloads.values {
            for asked in download.askedNodes { counts[asked, default: 0] += 1 }
        }
        var requests: [(to: NodeID, message: PeerMessage)] = []
        for partition in downloads.keys.sorted() {
            guard let source = downloads[partition]?.source,
                let digest = downloads[partition]?.offer.digest
            else { continue }
            while counts[source, default: 0] < Self.requestsMax,
                let part = downloads[partition]?.nextRequest(now: now)
            {
                counts[source, default: 0] += 1
                let request = SnapshotTransferMessage(
                    partition,
                    from: node.number,
                    digest: digest,
                    part: UInt32(part),
                    requestedAt: now,
                    .request
                )
                requests.append((to: source, message: .snapshotTransfer(request)))
            }
        }
        if !requests.isEmpty { node.delegate.send(requests) }
    }

    // MARK: Responses

    mutating func take(_ response: SnapshotTransferMessage) throws {
        let (partition, part, now) = (response.partition, Int(response.part), node.time.monotonic())
        guard let offer = downloads[partition]?.offer, offer.digest == response.digest,
            downloads[partition]?.lacks(part) == true
        else { return }
        if response.requestedAt <= now {
            responseMilliseconds[response.from] =
                now.milliseconds - response.requestedAt.milliseconds
        }
        try isolatingFailures(of: partition) { receiver in
            guard case .bytes(let bytes) = response.content,
                try part == SnapshotTransferMessage.descriptionPart
                    ? receiver.begin(partition, description: bytes, of: offer)
                    : receiver.store(chunk: part - 1, bytes, of: partition)
            else {
                receiver.downloads[partition]?.failed(part, at: response.from, now: now)
                return
            }
            receiver.node.transfers.count { $0.bytesReceived += UInt64(bytes.count) }
            receiver.downloads[partition]?.received(part)
            if receiver.downloads[partition]?.isComplete == true { try receiver.finish(partition) }
        }
    }

    /// Prepares a generation for the rows. Returns false if the description is not the one offered.
    private mutating func begin(
        _ partition: PartitionID,
        description: [UInt8],
        of offer: SnapshotOffer
    ) throws -> Bool {
        guard var snapshot = try? RaftSnapshot(versioned: description[...]),
            snapshot.digest == offer.digest, snapshot.partition == partition
        else { return false }
        try snapshot.checkLayout(against: node.layout)
        // The digest does not cover the chain hash, which must be the leader's.
        snapshot.tail = offer.tail
        let lease = try node.beginIncompleteGeneration(of: partition)
        loading[partition] = Loading(
            snapshot: snapshot,
            lease: lease,
            loader: try RaftSnapshotLoader(snapshot, into: lease.space, as: node.layout)
        )
        downloads[partition]?.expect(chunkCount: snapshot.chunks.count)
        node.transfers.record(.downloading(byteCount: snapshot.byteCount), in: partition)
        return true
    }

    /// Stores a chunk and loads its rows. Returns false if the chunk does not match its digest.
    private mutating func store(
        chunk number: Int,
        _ bytes: [UInt8],
        of partition: PartitionID
    ) throws -> Bool {
        guard let snapshot = loading[partition]?.snapshot, snapshot.isChunk(number, bytes),
            let rows = try loading[partition]?.loader.rows(of: bytes)
        else { return false }
        var batch = WriteBatch()
        RaftSnapshotStore.put(chunk: number, bytes, of: partition, at: snapshot.index, into: &batch)
        // The synced write that installs the snapshot makes the remaining chunks durable.
        unsyncedBytes += bytes.count
        let mustSync = unsyncedBytes >= Self.syncBytes
        if mustSync { unsyncedBytes = 0 }
        try node.logStore.write(batch, sync: mustSync)
        try node.stateStore.write(rows, sync: false)
        return true
    }

    private mutating func finish(_ partition: PartitionID) throws {
        guard let done = loading[partition], let replica = downloads[partition]?.demand.replica
        else { return }
        try node.stateStore.write(try done.loader.finish(), sync: false)
        let level = try StateReader(done.lease.space, node.stateStore).featureLevel()
        guard level <= node.release.levels.upperBound else {
            throw UnsupportedFormat(
                "The Raft snapshot of partition \(partition) raises the cluster to feature level "
                    + "\(level), which release \(node.release.version) does not support"
            )
        }
        let loaded = try LoadedSnapshot(
            done.snapshot,
            in: done.lease.space,
            for: replica,
            factory: node.maker,
            seed: node.random(32),
            lease: done.lease
        )
        try end(partition)
        finished[partition] = Finished(lease: done.lease)
        node.scheduler.inbox.put(.input(.snapshotLoaded(loaded)))
    }

    /// Ends a download. Its chunks remain until a later snapshot becomes the current one, because
    /// the replica may have taken the same snapshot itself.
    private mutating func end(_ partition: PartitionID) throws {
        downloads[partition] = nil
        guard let index = loading.removeValue(forKey: partition)?.snapshot.index,
            let current = try? RaftSnapshotStore(node.logStore).current(partition),
            current.index > index
        else { return }
        var batch = WriteBatch()
        RaftSnapshotStore.discard(partition, at: index, into: &batch)
        try node.logStore.write(batch, sync: false)
    }

    /// Runs `body`. An error ends only this partition's download, unless a store has failed or
    /// the snapshot needs a newer release.
    private mutating func isolatingFailures(
        of partition: PartitionID,
        _ body: (inout Self) throws -> Void
    ) throws {
        do { try body(&self) } catch {
            if error is StoreError || error is UnsupportedFormat { throw error }
            node.transfers.record(.failed(reason: "\(error)"), in: partition)
            pausedUntil[partition] = node.time.monotonic().adding(
                milliseconds: Self.pauseMilliseconds
            )
            try end(partition)
        }
    }
}

/// An error that prevents this node from loading a Raft snapshot.
struct TransferFailure: Error, CustomStringConvertible {
    let description: String
}
