package import MatrixModel
package import Primitives
import Projections

extension FilesReferenced {
    package static let filesMax = 1_000

    /// Returns the facts that store any number of references.
    package static func all(
        _ files: [FileMention],
        by author: UserID,
        from referrer: FileReferrer
    ) -> [FilesReferenced] {
        stride(from: 0, to: files.count, by: filesMax).map {
            FilesReferenced(
                referrer: referrer,
                author: author,
                files: Array(files[$0...].prefix(filesMax))
            )
        }
    }

    package var restoreRule: RestoreRule { .undo }

    package func apply(into rows: inout Projector, at place: FactPosition) throws {
        for file in files {
            let key = rows.keys.fileReference(file.mediaID, referrer)
            if file.standing == .missing {
                rows.delete(key)
            } else {
                rows.put(key, FileReferenceRow(referrer: referrer, standing: file.standing))
            }
            let queued = rows.keys.unsettledReference(file.mediaID, referrer)
            let wasQueued = try rows[queued] != nil
            if !file.standing.isSettled {
                rows.put(queued, UnsettledReference(referrer: referrer, author: author, file: file))
            } else if wasQueued {
                rows.delete(queued)
            }
            guard wasQueued == file.standing.isSettled else { continue }
            let count = try rows[rows.keys.unsettledCount]?.value ?? 0
            rows.put(
                rows.keys.unsettledCount,
                Counter(wasQueued ? count - min(count, 1) : count + 1)
            )
        }
    }
}

extension FileIndexAdvanced {
    package var restoreRule: RestoreRule { .undo }

    package func apply(into rows: inout Projector, at place: FactPosition) throws {
        let key = rows.keys.fileIndexProgress
        let start = try rows[key]?.start ?? place.index
        rows.put(key, FileIndexProgressRow(progress: progress, start: start))
    }
}

extension IndexFiles {
    package static var storesResult: Bool { false }
    package var scopes: [ByteString] { [] }
    /// An erasure needs the index.
    package var isAllowedOnLowDisk: Bool { true }

    package func decide(in decider: inout Decider, _ context: DecisionContext) throws -> Decision {
        let advance = progress.map { [Fact.fileIndexAdvanced(FileIndexAdvanced($0))] } ?? []
        return .append(references.map(Fact.filesReferenced) + advance, .done)
    }
}

extension FileUseListed {
    package var restoreRule: RestoreRule { .undo }

    package func apply(into rows: inout Projector, at place: FactPosition) throws {
        for id in mediaIDs where try rows[rows.keys.media(id)] != nil {
            var row = try rows[rows.keys.fileListing(id)] ?? FileListingRow()
            guard !row.partitions.contains(partition) else { continue }
            row.partitions.append(partition)
            rows.put(rows.keys.fileListing(id), row)
        }
    }
}

extension ListFileUse {
    package static var storesResult: Bool { false }
    package var scopes: [ByteString] { [] }
    package var isAllowedOnLowDisk: Bool { true }

    package func decide(in decider: inout Decider, _ context: DecisionContext) throws -> Decision {
        .append([.fileUseListed(use)], .done)
    }
}

extension MediaCollected {
    package var restoreRule: RestoreRule { .media(.undoCollection(purge)) }

    package func apply(into rows: inout Projector, at place: FactPosition) throws {
        try purge.apply(into: &rows, at: place)
    }
}

extension CollectMedia {
    package var scopes: [ByteString] { removal.scopes }
    package var isAllowedOnLowDisk: Bool { true }
    package static var isUrgent: Bool { true }

    package func decide(in decider: inout Decider, _ context: DecisionContext) throws -> Decision {
        let decision = try removal.decide(in: &decider, context)
        guard case .append(let facts, let result) = decision,
            case .mediaRemoved(let purge)? = facts.first
        else { return decision }
        return .append([.mediaCollected(MediaCollected(purge))], result)
    }
}
