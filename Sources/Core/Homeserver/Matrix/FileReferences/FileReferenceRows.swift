package import MatrixModel
package import Primitives
package import Projections

extension KeyBuilder {
    /// Appends a referrer. The events of one room are adjacent, and in the order of the timeline.
    fileprivate consuming func referrer(_ referrer: FileReferrer) -> KeyBuilder {
        switch referrer {
        case .message(let roomID, let position), .state(let roomID, let position):
            return text(roomID).u64(position.raw)
        case .profile(let user): return text(user).raw([1])
        case .accountData(let user, let room, let type):
            return text(user).raw([2]).text(room).last(type)
        case .delayedEvent(let user): return text(user).raw([3])
        }
    }
}

extension StateKeys {
    func fileReference(_ id: String, _ referrer: FileReferrer) -> RowKey<FileReferenceRow> {
        RowKey(key(.fileReference).text(id).referrer(referrer))
    }
    func unsettledReference(_ id: String, _ referrer: FileReferrer) -> RowKey<UnsettledReference> {
        RowKey(key(.unsettledReference).text(id).referrer(referrer))
    }
    /// The number of unsettled references, which spares a job the scan of their deleted rows.
    var unsettledCount: RowKey<Counter> { RowKey(key(.unsettledCount)) }
    func fileListing(_ id: String) -> RowKey<FileListingRow> { RowKey(key(.fileListing).last(id)) }
    var fileIndexProgress: RowKey<FileIndexProgressRow> { RowKey(key(.fileIndexProgress)) }
}

extension StateReader {
    /// Visits this partition's references to a file until `body` returns false. The references of
    /// account items come first, and then the events of each room, newest first.
    ///
    /// - Parameter roomID: The only room to visit, if any.
    package func references(
        to id: String,
        in roomID: RoomID? = nil,
        _ body: (FileReferenceRow) throws -> Bool
    ) throws {
        let all = keys.key(.fileReference).text(id)
        let prefix = RowPrefix<FileReferenceRow>(roomID.map { all.text($0) } ?? all)
        try rows(prefix, reverse: true) { _, row in try body(row) }
    }

    package func reference(to id: String, from referrer: FileReferrer) throws -> FileReferenceRow? {
        try self[keys.fileReference(id, referrer)]
    }

    /// Returns the details of a reference, or nil if it is settled.
    package func unsettledReference(
        to id: String,
        from referrer: FileReferrer
    ) throws -> UnsettledReference? {
        try self[keys.unsettledReference(id, referrer)]
    }

    /// Returns up to `limit` unsettled references that follow `last`.
    package func unsettledReferences(
        after last: UnsettledReference?,
        limit: Int
    ) throws -> [UnsettledReference] {
        guard try counter(keys.unsettledCount) > 0 else { return [] }
        var found: [UnsettledReference] = []
        try rows(
            RowPrefix<UnsettledReference>(keys.key(.unsettledReference)),
            from: last.map { keys.unsettledReference($0.file.mediaID, $0.referrer) }
        ) { _, row in
            if row != last { found.append(row) }
            return found.count < limit
        }
        return found
    }

    /// Returns the partitions that are listed as referring to a file of this partition.
    package func fileListing(_ id: String) throws -> [PartitionID] {
        try self[keys.fileListing(id)]?.partitions ?? []
    }

    /// Returns the progress of the search for old references, or nil if it has not begun.
    package func fileIndexProgress() throws -> FileIndexProgress? {
        try self[keys.fileIndexProgress]?.progress
    }

    /// Returns the index at which the search for old references began, or zero if there was none.
    package func fileIndexStart() throws -> LogIndex {
        try self[keys.fileIndexProgress]?.start ?? .zero
    }
}
