import Encryption
import Homeserver
import MatrixModel
import Primitives
import Projections
import Synchronization

/// The answer of one block of the search index to a query.
struct SearchCandidates {
    let range: Range<StreamPosition>
    /// The earliest and the latest timestamp of all events in the range.
    let oldest: WallTime
    let newest: WallTime
    /// The number of senders that were tested.
    let senderCount: Int
    /// The senders whose messages in the range may match. No other sender's messages do.
    ///
    /// A sender may be listed by chance, or because of text that was redacted, was replaced or is
    /// hidden from the reader.
    var senders: Set<UserID>
}

extension ReadView {
    /// The number of events that the writer may lag behind before a room's blocks are not used.
    private static let unindexedEventsMax = 4_096
    /// The number of a query's tokens that are tested. More would exclude few further senders.
    private static let testedTokensMax = 32

    /// Visits the blocks of a room that start before `before`, newest first, until `body` returns
    /// false.
    ///
    /// Any range may lack a block, and the caller must scan such ranges. A failure of the index
    /// ends the visit early and is not thrown.
    func searchBlocks(
        of rows: RoomRows,
        tokens: [UInt64],
        before: StreamPosition,
        _ body: (SearchCandidates) throws -> Bool
    ) throws {
        guard let index = service.searchIndex.withLock({ $0 }) else { return }
        let stored = index.snapshot()
        let keys = SearchIndexKeys(rows.roomID, in: rows.reader.partition)
        let tested = Array(tokens.prefix(Self.testedTokensMax))
        var known: [ContentKeyID: [UInt64]?] = [:]
        func hashes(under id: ContentKeyID) -> [UInt64]? {
            if let hashes = known[id] { return hashes }
            var hashes: [UInt64]?
            // A key that has not reached this node excludes nobody.
            do { hashes = try decryptor.searchKey(id)?.hashes(of: tested) } catch { hashes = [] }
            known[id] = .some(hashes)
            return hashes
        }
        do {
            guard let progress = try stored.progress(keys),
                var edits = try unindexedEdits(in: rows, after: progress)
            else { return }
            try stored.blocks(keys, before: before) { block in
                var candidates = try index.checked { try block.candidates(hashes) }
                while let edit = edits.last, edit.target >= block.range.lowerBound {
                    if block.range.contains(edit.target) { candidates.senders.insert(edit.sender) }
                    edits.removeLast()
                }
                return try body(candidates)
            }
        } catch is SearchIndex.Failure {
            // The index has recorded the failure, and the writer will replace the index.
        }
    }

    /// Returns the edits that the blocks do not contain yet, ordered by the position of the edited
    /// message. Returns nil if the blocks cannot be used with this view.
    private func unindexedEdits(
        in rows: RoomRows,
        after progress: SearchProgress
    ) throws -> [(target: StreamPosition, sender: UserID)]? {
        guard let head = try rows.reader.head(rows.room),
            try continues(progress, in: rows, head: head)
        else { return nil }
        var edits: [(target: StreamPosition, sender: UserID)] = []
        var eventsLeft = Self.unindexedEventsMax
        try rows.timeline(from: progress.end, to: head.lastPosition.next, reverse: false) { event in
            if let header = event.header, let target = try rows.editedPosition(by: header) {
                edits.append((target, header.senderText))
            }
            eventsLeft -= 1
            return eventsLeft >= 0
        }
        return eventsLeft >= 0 ? edits.sorted { $0.target < $1.target } : nil
    }
}
