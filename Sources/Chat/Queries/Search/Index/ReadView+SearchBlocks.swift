import Encryption
import Homeserver
import MatrixModel
import Primitives
import Projections
import Synchronization

/// The answer of one block of the search index to a query.
struct SearchCandidates {
    let range: Range<StreamPosition>
    /// The earliest timeline time of all events in the range.
    let oldest: WallTime
    /// The senders whose messages in the range may match. No other sender's messages do.
    ///
    /// A sender may be listed by chance, or because of text that was replaced or is hidden from the
    /// reader.
    var senders: Set<UserID>
}

/// The changes to a room that its blocks do not reflect yet.
private struct UnindexedChanges {
    /// The edits, ordered by the position of the edited message.
    var edits: [(target: StreamPosition, sender: UserID)] = []
    /// The positions whose blocks may still contain redacted or expired text.
    var removed: [Range<StreamPosition>] = []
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
    /// ends the visit early and is not thrown. Blocks that may contain redacted or expired text are
    /// omitted, because the work that they cause would reveal which words the text contained.
    func searchBlocks(
        of rows: RoomRows,
        tokens: [[UInt64]],
        before: StreamPosition,
        _ body: (SearchCandidates) throws -> Bool
    ) throws {
        guard let index = service.searchIndex.withLock({ $0 }) else { return }
        let stored = index.snapshot()
        let keys = SearchIndexKeys(rows.roomID, in: rows.reader.partition)
        let tested = tokens.map { Array($0.prefix(Self.testedTokensMax)) }
        var known: [ContentKeyID: [[UInt64]]?] = [:]
        func hashes(under id: ContentKeyID) -> [[UInt64]]? {
            if let hashes = known[id] { return hashes }
            var hashes: [[UInt64]]?
            // A key that has not reached this node excludes no user.
            do { hashes = try decryptor.searchKey(id).map { tested.map($0.hashes) } } catch {
                hashes = [[]]
            }
            known[id] = .some(hashes)
            return hashes
        }
        do {
            guard let progress = try stored.progress(keys),
                var changes = try unindexedChanges(in: rows, after: progress, stored, keys)
            else { return }
            try stored.blocks(keys, before: before) { block in
                if changes.removed.contains(where: { $0.overlaps(block.range) }) { return true }
                var candidates = try index.checked { try block.candidates(hashes) }
                while let edit = changes.edits.last, edit.target >= block.range.lowerBound {
                    if block.range.contains(edit.target) { candidates.senders.insert(edit.sender) }
                    changes.edits.removeLast()
                }
                return try body(candidates)
            }
        } catch is SearchIndex.Failure {
            // The index has recorded the failure, and the writer will replace the index.
        }
    }

    /// Returns the changes that the blocks do not reflect yet, or nil if the blocks cannot be used
    /// with this view.
    private func unindexedChanges(
        in rows: RoomRows,
        after progress: SearchProgress,
        _ stored: SearchIndexRows,
        _ keys: SearchIndexKeys
    ) throws -> UnindexedChanges? {
        // Events that expired before they were indexed may have redacted a name or a topic.
        guard let head = try rows.reader.head(rows.room),
            try continues(progress, in: rows, head: head),
            head.expiredEnd <= max(progress.end, progress.expiredEnd)
        else { return nil }
        var changes = UnindexedChanges()
        if progress.expiredEnd < head.expiredEnd {
            changes.removed.append(progress.expiredEnd..<head.expiredEnd)
        }
        func removeText(at position: StreamPosition) throws {
            let target = try stored.editTarget(of: position, keys) ?? position
            changes.removed.append(target..<target.next)
        }
        var eventsLeft = Self.unindexedEventsMax
        if progress.lastEarlyExpiry < head.lastEarlyExpiry {
            try rows.reader.earlyExpiries(of: rows.room, after: progress.lastEarlyExpiry) {
                for position in $1 { try removeText(at: position) }
                eventsLeft -= $1.count
                return eventsLeft >= 0
            }
        }
        try rows.timeline(from: progress.end, to: head.lastPosition.next, reverse: false) { event in
            if let header = event.header {
                if let target = try rows.editedPosition(by: header) {
                    changes.edits.append((target, header.senderText))
                } else if header.hasType("m.room.redaction"), let id = try event.row().redacts,
                    let redacted = try rows.position(of: id)
                {
                    try removeText(at: redacted)
                }
            }
            eventsLeft -= 1
            return eventsLeft >= 0
        }
        changes.edits.sort { $0.target < $1.target }
        return eventsLeft >= 0 ? changes : nil
    }
}
