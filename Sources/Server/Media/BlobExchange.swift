package import Blobs
import Dispatch
package import Encryption
package import Partitions
package import Primitives
import Platform

/// Has the files of a cluster on every node: brings new ones to the disks of the others, and fetches what is missing here
/// (`Specs/Reference/Formats/Blob.md`). Messages may be lost: what does not move is asked for again.
///
/// `@unchecked Sendable`: what varies belongs to the queue.
package final class BlobExchange: @unchecked Sendable {
    package typealias Send = @Sendable (BlobMessage, _ to: NodeID) -> Void
    /// Whether so many nodes are enough to have a file for good.
    package typealias IsEnough = @Sendable (Set<NodeID>) -> Bool

    /// What came of a wish for a file.
    package enum Fetched: Hashable, Sendable {
        case here
        /// It did not come. These nodes said that they do not have it either, or have a damaged one.
        case missing(at: Set<NodeID>)
    }

    private static let pieceBytes = 256 << 10
    /// Of one file, under way at a time.
    private static let piecesMax = 4
    private static let fetchesMax = 4
    /// What is not there by then is asked for again, of another node after some times.
    private static let stallMilliseconds: UInt64 = 2_000
    private static let attemptsMax = 3
    /// So many are remembered of those that are gone for good.
    private static let goneMax = 100_000

    /// A file on its way here.
    private final class Fetch {
        var copy: BlobCopy
        /// Nodes to be asked, the next one first.
        var sources: [NodeID]
        var asked = 0
        var total: Int?
        var movedAt: MonotonicTime
        var attempts = 0
        /// Where the last gap was noticed.
        var gap: Int?

        init(_ copy: consuming BlobCopy, from sources: [NodeID], at now: MonotonicTime) {
            self.copy = copy
            self.sources = sources
            movedAt = now
        }
    }

    /// A file on its way to others.
    private struct Offer {
        var keepers: Set<NodeID>
        let isEnough: IsEnough
        var movedAt: MonotonicTime
        var waiting: [@Sendable (Bool) -> Void]
    }

    private struct Wish {
        var sources: [NodeID] = []
        var waiting: [@Sendable (Fetched) -> Void] = []
        /// Nodes that are told once it is here.
        var offeredBy: Set<NodeID> = []
        /// Nodes that do not have it.
        var missingAt: Set<NodeID> = []
    }

    private let own: NodeID
    private let folder: BlobFolder
    private let others: @Sendable () -> [NodeID]
    private let send: Send
    private let hasSpace: @Sendable () -> Bool
    private let patience: UInt64
    private let queue = DispatchQueue(label: "wbl-blobs")
    private let reading = DispatchQueue(label: "wbl-blobs-read")
    private var timer: (any DispatchSourceTimer)?
    private var fetches: [Digest: Fetch] = [:]
    private var wishes: [Digest: Wish] = [:]
    /// Of the wishes, those that are not fetched yet, in order.
    private var line: [Digest] = []
    private var offers: [Digest: Offer] = [:]
    /// Files that were removed for good: what is still on its way does not bring them back.
    private var gone: Set<Digest> = []

    /// - Parameters:
    ///   - others: the other nodes that belong to the cluster.
    ///   - patienceMilliseconds: a majority that takes nothing of a new file for so long is not there.
    ///   - hasSpace: whether this node's disk takes copies.
    ///   - send: takes what leaves for them. Losing it costs time only.
    package init(
        of own: NodeID,
        _ folder: BlobFolder,
        others: @escaping @Sendable () -> [NodeID],
        patienceMilliseconds: UInt64 = 15_000,
        hasSpace: @escaping @Sendable () -> Bool = { true },
        send: @escaping Send
    ) {
        self.own = own
        self.folder = folder
        self.others = others
        self.send = send
        self.hasSpace = hasSpace
        patience = patienceMilliseconds
    }

    // MARK: What is asked of it

    /// Calls back once enough nodes have a file of this one's on their disks; with false where they are not to be had.
    package func keep(
        _ blob: Digest,
        until isEnough: @escaping IsEnough,
        _ done: @escaping @Sendable (Bool) -> Void
    ) {
        guard !isEnough([own]) else { return done(true) }
        queue.async { [self] in
            var offer =
                offers[blob]
                ?? Offer(keepers: [own], isEnough: isEnough, movedAt: now, waiting: [])
            offer.waiting.append(done)
            offers[blob] = offer
            for node in others() { send(BlobMessage(blob, .offered), node) }
            watch()
        }
    }

    /// Calls back once a file is here, or nobody who can be asked has it.
    ///
    /// - Parameters:
    ///   - isUrgent: somebody waits for it.
    ///   - replacing: what is here is damaged, and stays until there is a better one.
    package func fetch(
        _ blob: Digest,
        isUrgent: Bool,
        replacing: Bool = false,
        _ done: @escaping @Sendable (Fetched) -> Void
    ) {
        queue.async { [self] in
            guard replacing || !folder.has(blob) else { return done(.here) }
            guard !gone.contains(blob) else { return done(.missing(at: [])) }
            want(blob, from: others(), isUrgent: isUrgent) { $0.waiting.append(done) }
        }
    }

    /// Removes a file that nothing will ever name again, and what is on its way here of it.
    package func forget(_ blob: Digest) { queue.async { [self] in remove(blob) } }

    /// Removes a file of this one's that was refused, here and where it was brought. A node that does not hear of it
    /// finds out within a day.
    package func giveUp(_ blob: Digest) {
        queue.async { [self] in
            remove(blob)
            for node in others() { send(BlobMessage(blob, .givenUp), node) }
        }
    }

    /// Takes what another node says.
    package func take(_ message: BlobMessage, from node: NodeID) {
        let blob = message.blob
        if case .wanted(let offset, let count) = message.content {
            reading.async { [self] in
                answer(blob, Int(clamping: offset), Int(clamping: count), node)
            }
            return queue.async { [self] in offers[blob]?.movedAt = now }
        }
        queue.async { [self] in
            switch message.content {
            case .offered:
                guard !gone.contains(blob) else { return }
                guard !folder.has(blob) else { return send(BlobMessage(blob, .kept), node) }
                want(blob, from: [node], isUrgent: true) { $0.offeredBy.insert(node) }
            case .kept:
                offers[blob]?.keepers.insert(node)
                settle(blob)
            case .piece(let offset, let total, let bytes):
                take(bytes, of: blob, at: Int(clamping: offset), total: Int(clamping: total), node)
            case .missing:
                guard let fetch = fetches[blob], fetch.sources.first == node else { return }
                wishes[blob]?.missingAt.insert(node)
                tryNext(blob, fetch)
            case .givenUp: remove(blob)
            case .wanted: break
            }
        }
    }

    package func stop() {
        queue.sync {
            timer?.cancel()
            timer = nil
            for blob in Array(wishes.keys) { end(blob, isHere: false) }
            for blob in Array(offers.keys) { end(blob, isKept: false) }
        }
    }

    // MARK: On the queue

    private var now: MonotonicTime { .now }

    private func remove(_ blob: Digest) {
        // Long after the last piece of them came.
        if gone.count >= Self.goneMax { gone.removeAll() }
        gone.insert(blob)
        end(blob, isHere: false)
        end(blob, isKept: false)
        folder.remove(blob)
    }

    private func answer(_ blob: Digest, _ offset: Int, _ count: Int, _ node: NodeID) {
        guard let file = try? folder.file(blob),
            let bytes = try? file.read(min(count, Self.pieceBytes), at: offset)
        else { return send(BlobMessage(blob, .missing), node) }
        let piece = BlobMessage.Content.piece(
            offset: UInt64(offset),
            total: UInt64(file.count),
            bytes: bytes
        )
        send(BlobMessage(blob, piece), node)
    }

    private func want(
        _ blob: Digest,
        from sources: [NodeID],
        isUrgent: Bool,
        _ note: (inout Wish) -> Void
    ) {
        let isNew = wishes[blob] == nil
        var wish = wishes[blob] ?? Wish()
        wish.sources += sources.filter { !wish.sources.contains($0) }
        note(&wish)
        wishes[blob] = wish
        if let fetch = fetches[blob] {
            fetch.sources += sources.filter { !fetch.sources.contains($0) }
            return
        }
        if isUrgent {
            line.removeAll { $0 == blob }
            line.insert(blob, at: 0)
        } else if isNew {
            line.append(blob)
        }
        beginFetches()
    }

    private func beginFetches() {
        while fetches.count < Self.fetchesMax, !line.isEmpty {
            let blob = line.removeFirst()
            guard let wish = wishes[blob] else { continue }
            do throws(BlobError) {
                guard !wish.sources.isEmpty else { throw .nobody }
                guard hasSpace() else { throw .full }
                let fetch = Fetch(try folder.copy(blob), from: wish.sources, at: now)
                fetches[blob] = fetch
                ask(blob, fetch)
                watch()
            } catch { end(blob, isHere: false) }
        }
    }

    /// Keeps some pieces under way.
    private func ask(_ blob: Digest, _ fetch: Fetch) {
        guard let source = fetch.sources.first else { return }
        let end = fetch.total ?? .max
        // Nobody knows its size before the first one is here.
        let ahead = fetch.total == nil ? 1 : Self.piecesMax
        while fetch.asked < end, fetch.asked < fetch.copy.count + ahead * Self.pieceBytes {
            let wanted = BlobMessage.Content.wanted(
                offset: UInt64(fetch.asked),
                count: UInt64(Self.pieceBytes)
            )
            fetch.asked += Self.pieceBytes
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
        // What was asked for twice may come twice.
        guard let fetch = fetches[blob], fetch.sources.first == node else { return }
        guard offset == fetch.copy.count else {
            // They come in order: what lies between was lost.
            guard offset > fetch.copy.count, fetch.gap != fetch.copy.count else { return }
            (fetch.gap, fetch.asked) = (fetch.copy.count, fetch.copy.count)
            return ask(blob, fetch)
        }
        guard !bytes.isEmpty, offset + bytes.count <= total else { return tryNext(blob, fetch) }
        do throws(BlobError) {
            try fetch.copy.append(bytes)
            (fetch.total, fetch.movedAt, fetch.attempts) = (total, now, 0)
            guard fetch.copy.count == total else { return ask(blob, fetch) }
            do throws(BlobError) { try fetch.copy.finish() } catch {
                guard error.cause == .damaged else { throw error }
                // Nothing of another node's damaged copy is kept.
                fetch.copy = try folder.copy(blob)
                fetch.total = nil
                wishes[blob]?.missingAt.insert(node)
                return tryNext(blob, fetch)
            }
            end(blob, isHere: true)
        } catch { end(blob, isHere: false) }
    }

    private func tryNext(_ blob: Digest, _ fetch: Fetch) {
        fetch.sources.removeFirst()
        guard !fetch.sources.isEmpty else { return end(blob, isHere: false) }
        (fetch.asked, fetch.movedAt, fetch.attempts) = (fetch.copy.count, now, 0)
        ask(blob, fetch)
    }

    private func end(_ blob: Digest, isHere: Bool) {
        fetches[blob] = nil
        guard let wish = wishes.removeValue(forKey: blob) else { return }
        for done in wish.waiting { done(isHere ? .here : .missing(at: wish.missingAt)) }
        if isHere { for node in wish.offeredBy { send(BlobMessage(blob, .kept), node) } }
        beginFetches()
    }

    private func settle(_ blob: Digest) {
        guard let offer = offers[blob], offer.isEnough(offer.keepers) else { return }
        end(blob, isKept: true)
    }

    private func end(_ blob: Digest, isKept: Bool) {
        guard let offer = offers.removeValue(forKey: blob) else { return }
        for done in offer.waiting { done(isKept) }
    }

    // MARK: What does not move

    private func watch() {
        guard timer == nil else { return }
        let timer = DispatchSource.makeTimerSource(queue: queue)
        timer.schedule(deadline: .now() + 1, repeating: 1)
        timer.setEventHandler { [weak self] in self?.look() }
        timer.resume()
        self.timer = timer
    }

    private func look() {
        for (blob, fetch) in fetches
        where fetch.movedAt.adding(milliseconds: Self.stallMilliseconds) <= now {
            fetch.attempts += 1
            if fetch.attempts >= Self.attemptsMax {
                tryNext(blob, fetch)
            } else {
                (fetch.asked, fetch.movedAt) = (fetch.copy.count, now)
                ask(blob, fetch)
            }
        }
        for (blob, offer) in offers {
            guard offer.movedAt.adding(milliseconds: patience) > now else {
                end(blob, isKept: false)
                continue
            }
            // Also who votes may have changed.
            settle(blob)
            for node in others() where !offer.keepers.contains(node) {
                send(BlobMessage(blob, .offered), node)
            }
        }
        guard fetches.isEmpty, offers.isEmpty else { return }
        timer?.cancel()
        timer = nil
    }
}
