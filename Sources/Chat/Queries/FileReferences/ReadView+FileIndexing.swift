package import Homeserver
import MatrixModel
package import Primitives
import Projections
import Sync

/// Reads the work of the job that builds the index of references.
extension ReadView {
    /// The number of events, accounts and references after which one step of the search ends.
    private static let stepMax = 2_000

    /// Returns the progress of the search in a partition, or nil if it has not begun. A cluster that
    /// was created with the index needs no search.
    package func fileIndexProgress(of partition: PartitionID) throws -> FileIndexProgress? {
        try reader(.control).initialFeatureLevel().indexesFiles
            ? .complete : reader(partition).fileIndexProgress()
    }

    /// Returns an index up to which the view contains all entries of a partition.
    package func fileIndexPosition(of partition: PartitionID) -> LogIndex { applied(partition) }

    /// Returns up to `limit` unsettled references of a partition that follow `last`.
    package func unsettledReferences(
        in partition: PartitionID,
        after last: UnsettledReference?,
        limit: Int
    ) throws -> [UnsettledReference] {
        try reader(partition).unsettledReferences(after: last, limit: limit)
    }

    /// Searches some of a partition's content for references that the index lacks. They all count,
    /// because every user could read every file when the content was written.
    package func earlierReferences(
        in partition: PartitionID,
        from progress: FileIndexProgress
    ) throws -> (references: [FilesReferenced], next: FileIndexProgress) {
        let rows = reader(partition)
        var found: [(referrer: FileReferrer, author: UserID, files: [FileMention])] = []
        var work = 0
        func add(_ files: [FileMention], by author: UserID, from referrer: FileReferrer) {
            work += 1 + files.count
            if !files.isEmpty { found.append((referrer, author, files)) }
        }
        var next = progress
        switch progress {
        case .complete: break
        case .rooms(let first, let start):
            next = .accounts(from: "")
            let lower = first.raw.isEmpty ? nil : rows.keys.roomByID(RoomID(trusted: first.raw))
            try rows.scan(rows.keys.rooms, from: lower) { key, _ in
                guard let roomID = key.last(as: RoomID.self) else { return true }
                var isFull = false
                let name = ByteString(roomID)
                try heldEvents(in: roomID, from: name == first ? start : .zero, to: .end) {
                    event,
                    _ in
                    let position = StreamPosition(event.position)
                    isFull = work >= Self.stepMax
                    if isFull {
                        next = .rooms(from: name, position)
                        return false
                    }
                    add(
                        FileMention.all(
                            in: Array(event.content),
                            ofEvent: event.type,
                            on: serverName
                        ),
                        by: event.sender,
                        from: FileReferrer(roomID, at: position, isState: event.stateKey != nil)
                    )
                    return true
                }
                return !isFull
            }
        case .accounts(let first):
            next = .complete
            let lower = first.raw.isEmpty ? nil : rows.keys.account(UserID(trusted: first.raw))
            try rows.scan(rows.keys.accounts, from: lower) { key, _ in
                guard let user = key.last(as: UserID.self) else { return true }
                guard work < Self.stepMax else {
                    next = .accounts(from: ByteString(user))
                    return false
                }
                let items = try rows.accountData(user).map {
                    FileReferrer(accountData: $0.type, of: user, in: $0.roomID)
                }
                for item in items + [.profile(user), .delayedEvent(user)] {
                    add(try files(ofAccountItem: item), by: user, from: item)
                }
                return true
            }
        }
        let references = try found.flatMap { referrer, author, files in
            let new = try files.filter {
                try rows.reference(to: $0.mediaID, from: referrer)?.standing.isSettled != true
            }
            let accepted = new.map {
                FileMention(mediaID: $0.mediaID, use: $0.use, standing: .accepted)
            }
            return FilesReferenced.all(accepted, by: author, from: referrer)
        }
        return (references, next)
    }
}
