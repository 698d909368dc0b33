package import Blobs
import Dispatch
package import Encryption
import Platform
package import Primitives

/// The protocol that copies new blobs to other nodes and fetches missing blobs from them
/// (`Specs/Formats/Blob.md`). Messages may be lost, so stalled transfers are retried.
///
/// The type is `@unchecked Sendable` because its mutable state is confined to `queue`.
package final class BlobExchange: @unchecked Sendable {
    package typealias Send = @Sendable (BlobMessage, _ to: NodeID) -> Void
    /// A predicate for whether copies on these nodes make a blob durable.
    package typealias IsQuorum = @Sendable (Set<NodeID>) -> Bool
    /// A function that downloads a blob from a backup. `isSettled` is true if the blob has arrived
    /// or never will, and false if a later attempt may succeed.
    package typealias Backup =
        @Sendable (Digest, _ done: @escaping @Sendable (_ isSettled: Bool) -> Void) -> Void

    /// The result of fetching a blob.
    package enum FetchResult: Hashable, Sendable {
        case here
        /// The blob was not fetched. The listed nodes lack it or have a corrupt copy.
        /// `isInBackup` is true if one of them has yet to download it from a backup.
        case missing(at: Set<NodeID>, isInBackup: Bool = false)
    }

    private static let chunkBytes = 256 << 10
    /// The maximum number of chunks in flight for one blob.
    private static let chunksInFlightMax = 4
    private static let fetchesMax = 4
    /// The time after which a stalled transfer is retried. After `attemptsMax` attempts, the next
    /// node is tried.
    private static let stallMilliseconds: UInt64 = 2_000
    private static let attemptsMax = 3
    /// The maximum number of deleted blobs to remember.
    private static let deletedMax = 100_000

    /// A download in progress.
    private final class Fetch {
        var copy: BlobCopy
        /// The nodes to fetch from, beginning with the current one.
        var sources: [NodeID]
        var requestedBytes = 0
        var total: Int?
        var lastProgressAt: MonotonicTime
        var attempts = 0
        /// The offset at which the last gap was detected.
        var gap: Int?

        init(_ copy: consuming BlobCopy, from sources: [NodeID], at now: MonotonicTime) {
            self.copy = copy
            self.sources = sources
            lastProgressAt = now
        }
    }

    /// A blob that is being replicated to other nodes.
    private struct Offer {
        var holders: Set<NodeID>
        let isQuorum: IsQuorum
        var lastProgressAt: MonotonicTime
        var waiting: [@Sendable (Set<NodeID>?) -> Void]
    }

    private struct FetchRequest {
        var sources: [NodeID] = []
        var waiting: [@Sendable (FetchResult) -> Void] = []
        /// The nodes to notify once the blob is stored locally.
        var offeredBy: Set<NodeID> = []
        /// Nodes that do not have it.
        var missingAt: Set<NodeID> = []
        var isInBackup = false
        var isUrgent = false
    }

    /// The backup that supplies blobs after a restore, until all have arrived.
    let backup = Shared<Backup?>(nil)
    private let own: NodeID
    private let directory: BlobDirectory
    private let others: @Sendable () -> [NodeID]
    private let send: Send
    private let hasSpace: @Sendable () -> Bool
    private let replicationTimeout: UInt64
    private let queue = DispatchQueue(label: "wbl-blobs")
    private let reading = DispatchQueue(label: "wbl-blobs-read")
    private var isRetryScheduled = false
    private var fetches: [Digest: Fetch] = [:]
    private var requests: [Digest: FetchRequest] = [:]
    /// The requested blobs whose downloads have not started, in order.
    private var fetchQueue: [Digest] = []
    private var offers: [Digest: Offer] = [:]
    /// Permanently deleted blobs, which messages in flight must not restore.
    private var deleted: Set<Digest> = []

    /// Creates the exchange for one node.
    ///
    /// - Parameter others: Returns the other members of the cluster.
    /// - Parameter timeoutMilliseconds: The time without progress after which replication of a new
    ///   blob fails.
    /// - Parameter hasSpace: Returns whether this node has disk space for copies.
    /// - Parameter send: Sends a message to another node. A lost message only causes a delay.
    package init(
        of own: NodeID,
        _ directory: BlobDirectory,
        others: @escaping @Sendable () -> [NodeID],
        timeoutMilliseconds: UInt64 = 15_000,
        hasSpace: @escaping @Sendable () -> Bool = { true },
        send: @escaping Send
    ) {
        self.own = own
        self.directory = directory
        self.others = others
        self.send = send
        self.hasSpace = hasSpace
        replicationTimeout = timeoutMilliseconds
    }

    // MARK: Operations

    /// Replicates a local blob. Calls `done` with the nodes that have stored it once they are a
    /// quorum, or with nil on failure.
    package func replicate(
        _ blob: Digest,
        until isQuorum: @escaping IsQuorum,
        _ done: @escaping @Sendable (Set<NodeID>?) -> Void
    ) {
        guard !isQuorum([own]) else { return done([own]) }
        queue.async { [self] in
            var offer =
                offers[blob]
                ?? Offer(holders: [own], isQuorum: isQuorum, lastProgressAt: now, waiting: [])
            offer.waiting.append(done)
            offers[blob] = offer
            for node in others() { send(BlobMessage(blob, .offered), node) }
            scheduleRetry()
        }
    }

    /// Fetches a blob and calls `done` once it is stored locally or no node can provide it.
    ///
    /// - Parameter isUrgent: Whether a client is waiting for the blob.
    /// - Parameter replacing: Whether the local copy is corrupt. It is kept until a valid copy
    ///   arrives.
    package func fetch(
        _ blob: Digest,
        isUrgent: Bool,
        replacing: Bool = false,
        _ done: @escaping @Sendable (FetchResult) -> Void
    ) {
        queue.async { [self] in
            guard replacing || !directory.has(blob) else { return done(.here) }
            guard !deleted.contains(blob) else { return done(.missing(at: [])) }
            enqueueFetch(blob, from: others(), isUrgent: isUrgent) { $0.waiting.append(done) }
        }
    }

    /// Deletes a blob that will never be referenced again, and cancels its transfers.
    package func forget(_ blob: Digest) { queue.async { [self] in remove(blob) } }

    /// Deletes a blob that was forgotten while it was being copied from a backup.
    package func removeIfForgotten(_ blob: Digest) {
        queue.sync { if deleted.contains(blob) { directory.remove(blob) } }
    }

    /// Deletes a rejected upload on this node and on the others. A node that misses the message
    /// removes its copy within a day.
    package func discard(_ blob: Digest) {
        queue.async { [self] in
            remove(blob)
            for node in others() { send(BlobMessage(blob, .abandoned), node) }
        }
    }

    /// Handles a message from another node.
    package func take(_ message: BlobMessage, from node: NodeID) {
        let blob = message.blob
        if case .chunkRequest(let offset, let count) = message.content {
            reading.async { [self] in
                respond(message, Int(clamping: offset), Int(clamping: count), node)
            }
            return queue.async { [self] in offers[blob]?.lastProgressAt = now }
        }
        queue.async { [self] in
            switch message.content {
            case .offered:
                guard !deleted.contains(blob) else { return }
                guard !directory.has(blob) else { return send(BlobMessage(blob, .stored), node) }
                enqueueFetch(blob, from: [node], isUrgent: true) { $0.offeredBy.insert(node) }
            case .stored:
                offers[blob]?.holders.insert(node)
                settle(blob)
            case .inBackup:
                guard let fetch = fetches[blob], fetch.sources.first == node else { return }
                requests[blob]?.missingAt.insert(node)
                requests[blob]?.isInBackup = true
                guard requests[blob]?.isUrgent == true else { return tryNext(blob, fetch) }
                send(BlobMessage(blob, .backupRequest), node)
            case .chunk(let offset, let total, let bytes):
                take(bytes, of: blob, at: Int(clamping: offset), total: Int(clamping: total), node)
            case .missing:
                guard let fetch = fetches[blob], fetch.sources.first == node else { return }
                requests[blob]?.missingAt.insert(node)
                tryNext(blob, fetch)
            case .abandoned: remove(blob)
            case .chunkRequest: break
            }
        }
    }

    package func stop() {
        queue.sync {
            for blob in Array(requests.keys) { end(blob, isHere: false) }
            for blob in Array(offers.keys) { end(blob, isReplicated: false) }
        }
    }

    /// Lets the deleted blobs arrive again, because the rows that deleted them may have been wrong.
    package func forgetDeletions() { queue.sync { deleted.removeAll() } }

    // MARK: Queue only

    private var now: MonotonicTime { .now }

    private func remove(_ blob: Digest) {
        // The transfers of almost all of these blobs ended long ago.
        if deleted.count >= Self.deletedMax { deleted.removeAll() }
        deleted.insert(blob)
        end(blob, isHere: false)
        end(blob, isReplicated: false)
        directory.remove(blob)
    }

    /// Responds to a request for a chunk. A blob that a backup may still supply is not reported as
    /// missing, because the other node would count it as lost.
    private func respond(_ request: BlobMessage, _ offset: Int, _ count: Int, _ node: NodeID) {
        let (blob, isUrgent) = (request.blob, request.content == .backupRequest)
        let count = isUrgent ? Self.chunkBytes : count
        guard let backup = backup.withLock({ $0 }), !directory.has(blob) else {
            return sendChunk(blob, offset, count, node)
        }
        guard isUrgent else { return send(BlobMessage(blob, .inBackup), node) }
        backup(blob) { [self] isSettled in
            if isSettled { reading.async { [self] in sendChunk(blob, offset, count, node) } }
        }
    }

    private func sendChunk(_ blob: Digest, _ offset: Int, _ count: Int, _ node: NodeID) {
        guard let file = try? directory.file(blob),
            let bytes = try? file.read(min(count, Self.chunkBytes), at: offset)
        else { return send(BlobMessage(blob, .missing), node) }
        let piece = BlobMessage.Content.chunk(
            offset: UInt64(offset),
            total: UInt64(file.count),
            bytes: bytes
        )
        send(BlobMessage(blob, piece), node)
    }

    private func enqueueFetch(
        _ blob: Digest,
        from sources: [NodeID],
        isUrgent: Bool,
        _ note: (inout FetchRequest) -> Void
    ) {
        let isNew = requests[blob] == nil
        var request = requests[blob] ?? FetchRequest()
        request.sources += sources.filter { !request.sources.contains($0) }
        if isUrgent { request.isUrgent = true }
        note(&request)
        requests[blob] = request
        if let fetch = fetches[blob] {
            fetch.sources += sources.filter { !fetch.sources.contains($0) }
            return
        }
        if isUrgent {
            fetchQueue.removeAll { $0 == blob }
            fetchQueue.insert(blob, at: 0)
        } else if isNew {
            fetchQueue.append(blob)
        }
        beginFetches()
    }

    private func beginFetches() {
        while fetches.count < Self.fetchesMax, !fetchQueue.isEmpty {
            let blob = fetchQueue.removeFirst()
            guard let request = requests[blob] else { continue }
            do throws(BlobError) {
                guard !request.sources.isEmpty else { throw .noSource }
                guard hasSpace() else { throw .full }
                let fetch = Fetch(try directory.copy(blob), from: request.sources, at: now)
                fetches[blob] = fetch
                requestChunks(blob, fetch)
                scheduleRetry()
            } catch { end(blob, isHere: false) }
        }
    }

    /// Requests chunks until the limit of chunks in flight is reached.
    private func requestChunks(_ blob: Digest, _ fetch: Fetch) {
        guard let source = fetch.sources.first else { return }
        let end = fetch.total ?? .max
        // The size of the blob is unknown until the first chunk arrives.
        let ahead = fetch.total == nil ? 1 : Self.chunksInFlightMax
        while fetch.requestedBytes < end,
            fetch.requestedBytes < fetch.copy.count + ahead * Self.chunkBytes
        {
            let wanted = BlobMessage.Content.chunkRequest(
                offset: UInt64(fetch.requestedBytes),
                count: UInt64(Self.chunkBytes)
            )
            fetch.requestedBytes += Self.chunkBytes
            send(BlobMessage(blob, wanted), source)
        }
    }

    private func take(
        _ bytes: [UInt8],
        of blob: Digest,
        at offset: Int,
        total: Int,
        _ node: NodeID
    ) {
        // A chunk that was requested twice may arrive twice.
        guard let fetch = fetches[blob], fetch.sources.first == node else { return }
        guard offset == fetch.copy.count else {
            // Chunks arrive in order, so a gap means that a message was lost.
            guard offset > fetch.copy.count, fetch.gap != fetch.copy.count else { return }
            (fetch.gap, fetch.requestedBytes) = (fetch.copy.count, fetch.copy.count)
            return requestChunks(blob, fetch)
        }
        guard !bytes.isEmpty, offset + bytes.count <= total else { return tryNext(blob, fetch) }
        do throws(BlobError) {
            try fetch.copy.append(bytes)
            (fetch.total, fetch.lastProgressAt, fetch.attempts) = (total, now, 0)
            guard fetch.copy.count == total else { return requestChunks(blob, fetch) }
            do throws(BlobError) { try fetch.copy.finish() } catch {
                guard error.cause == .corrupt else { throw error }
                // The source's copy is corrupt, so the download restarts from the beginning.
                fetch.copy = try directory.copy(blob)
                fetch.total = nil
                requests[blob]?.missingAt.insert(node)
                return tryNext(blob, fetch)
            }
            end(blob, isHere: true)
        } catch { end(blob, isHere: false) }
    }

    private func tryNext(_ blob: Digest, _ fetch: Fetch) {
        fetch.sources.removeFirst()
        guard !fetch.sources.isEmpty else { return end(blob, isHere: false) }
        (fetch.requestedBytes, fetch.lastProgressAt, fetch.attempts) = (fetch.copy.count, now, 0)
        requestChunks(blob, fetch)
    }

    private func end(_ blob: Digest, isHere: Bool) {
        fetches[blob] = nil
        guard let request = requests.removeValue(forKey: blob) else { return }
        let missing = FetchResult.missing(at: request.missingAt, isInBackup: request.isInBackup)
        for done in request.waiting { done(isHere ? .here : missing) }
        if isHere { for node in request.offeredBy { send(BlobMessage(blob, .stored), node) } }
        beginFetches()
    }

    private func settle(_ blob: Digest) {
        guard let offer = offers[blob], offer.isQuorum(offer.holders) else { return }
        end(blob, isReplicated: true)
    }

    private func end(_ blob: Digest, isReplicated: Bool) {
        guard let offer = offers.removeValue(forKey: blob) else { return }
        for done in offer.waiting { done(isReplicated ? offer.holders : nil) }
    }

    // MARK: Retries

    /// Schedules the timeout check of the transfers in flight. An idle exchange has no timer.
    private func scheduleRetry() {
        guard !isRetryScheduled else { return }
        isRetryScheduled = true
        queue.asyncAfter(deadline: .now() + 1) { [weak self] in self?.retryStalled() }
    }

    private func retryStalled() {
        isRetryScheduled = false
        for (blob, fetch) in fetches
        where fetch.lastProgressAt.adding(milliseconds: Self.stallMilliseconds) <= now {
            fetch.attempts += 1
            if fetch.attempts >= Self.attemptsMax {
                tryNext(blob, fetch)
            } else {
                (fetch.requestedBytes, fetch.lastProgressAt) = (fetch.copy.count, now)
                requestChunks(blob, fetch)
            }
        }
        for (blob, offer) in offers {
            guard offer.lastProgressAt.adding(milliseconds: replicationTimeout) > now else {
                end(blob, isReplicated: false)
                continue
            }
            // The set of voters may also have changed.
            settle(blob)
            for node in others() where !offer.holders.contains(node) {
                send(BlobMessage(blob, .offered), node)
            }
        }
        if !fetches.isEmpty || !offers.isEmpty { scheduleRetry() }
    }
}
