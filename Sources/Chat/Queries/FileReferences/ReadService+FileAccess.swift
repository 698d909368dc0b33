package import Homeserver
package import MatrixModel
package import Primitives
import Projections

/// The result of checking one reference to a file.
package struct FileVerdict: Sendable {
    package var standing: FileMention.Standing
    /// The file's partition, if the file's listing must get the partition of the reference first.
    package var listIn: PartitionID?
}

/// Decides downloads, new references and removals from the index of references.
extension ReadService {
    /// Returns the row of a file for a download, or nil if there is none or the reader has no access.
    package func mediaRow(_ id: MediaID, downloadedBy reader: FileReader) async throws -> MediaRow?
    {
        guard let home = try await partition(ofMedia: id),
            let (row, isAllowed) = try await access(to: id, in: home, by: reader)
        else { return nil }
        return isAllowed ? row : nil
    }

    /// Returns the row of a file, and whether its references allow a reader to download it.
    ///
    /// The listed partitions suffice to allow a download, and so does a local read in a multi-region
    /// cluster. A refusal needs a read barrier on all partitions, because a reference need not be
    /// listed, and because another node may just have uploaded or released the file.
    private func access(
        to id: MediaID,
        in home: PartitionID,
        by reader: FileReader
    ) async throws -> (row: MediaRow, isAllowed: Bool)? {
        let local = view()
        var listed = try mappingErrors { try local.reader(home).fileListing(id.text) }
        var consistency: ReadConsistency =
            readsLocally ? .local(reader.userID) : .confirmedIfReachable
        while true {
            let others = listed.isEmpty ? [] : listed + [partition(of: reader.userID)]
            let due = Set(others).subtracting(local.store.withheld).union([home])
            let view = try await latest(in: due, consistency)
            let (row, current) = try mappingErrors {
                (try view.reader(home).media(id.text), try view.reader(home).fileListing(id.text))
            }
            guard current == listed else {
                listed = current
                continue
            }
            if consistency != .confirmedIfReachable, row?.isDownloadable != true {
                consistency = .confirmedIfReachable
                continue
            }
            guard let row else { return nil }
            guard try !listed.isEmpty || mappingErrors({ try view.predatesIndex(id, row) }) else {
                return (row, true)
            }
            func allow(_ view: ReadView, _ partitions: [PartitionID]) throws -> Bool {
                try mappingErrors {
                    try FileReferences(
                        id: id,
                        uploader: row.userID,
                        view: view,
                        partitions: partitions
                    )
                    .allow(reader)
                }
            }
            // The partitions that are out of service come last, because reading them fails.
            let withheld = listed.filter(view.store.withheld.contains)
            let near =
                listed.filter { !withheld.contains($0) } + (listed.contains(home) ? [] : [home])
            if try allow(view, near + withheld) { return (row, true) }
            let all = try await latestOfAll(.confirmedIfReachable)
            return (row, try allow(all, all.served))
        }
    }

    /// Decides the standing of new or unsettled references. A reference stays unsettled if its file
    /// may be in an unreachable partition, or if it would attach the file before the index is complete.
    ///
    /// - Parameter target: The partition that stores the references.
    /// - Parameter user: The user whose earlier writes must be visible.
    package func verdicts(
        on references: [(author: UserID, file: FileMention, referrer: FileReferrer?)],
        in target: PartitionID,
        for user: UserID?
    ) async throws -> [FileVerdict] {
        let ids = references.compactMap { MediaID($0.file.mediaID) }
        let (view, homes) = try await locate(Set(ids), with: references.map(\.author), for: user)
        let isComplete = try view.isFileIndexComplete()
        var verdicts: [FileVerdict] = []
        for (author, file, referrer) in references {
            guard let id = MediaID(file.mediaID), let home = homes[id],
                let row = try view.reader(home).media(id.text)
            else {
                let isUnknown = MediaID(file.mediaID)?.partitionHint.map(isUnreachable) == true
                verdicts.append(FileVerdict(standing: isUnknown ? file.standing : .missing))
                continue
            }
            let known = FileReferences(id: id, uploader: row.userID, view: view, partitions: [])
            let listed = try view.reader(home).fileListing(id.text)
            let isOwn = try known.isOwn(file, of: author)
            if !isOwn, file.standing != .accepted,
                try !listed.isEmpty || view.predatesIndex(id, row),
                try !known.isRepeated(by: author, referrer),
                try await access(to: id, in: home, by: FileReader(author))?.isAllowed != true
            {
                verdicts.append(FileVerdict(standing: .refused))
                continue
            }
            // The URI of ciphertext in a text must not take the file from its message's readers.
            let isAttachment =
                try view.isAttachment(file, of: author)
                && !(file.use == .text && view.mayBeCiphertext(id, row))
            let needsListing = (isAttachment || !listed.isEmpty) && !listed.contains(target)
            verdicts.append(
                FileVerdict(
                    standing: !isOwn || !isAttachment
                        ? .shared : isComplete ? .attached : .accepted,
                    listIn: needsListing ? home : nil
                )
            )
        }
        return verdicts
    }

    /// Returns the partitions of the files that exist, and a view of these files and of the authors.
    private func locate(
        _ ids: Set<MediaID>,
        with authors: [UserID],
        for user: UserID?
    ) async throws -> (ReadView, [MediaID: PartitionID]) {
        var homes: [MediaID: PartitionID] = [:]
        func search(_ view: ReadView) throws {
            for id in ids where homes[id] == nil {
                homes[id] = try partitions(mayStore: id).first {
                    try view.reader($0).media(id.text) != nil
                }
            }
        }
        try search(view())
        let candidates = Set(ids.filter { homes[$0] == nil }.flatMap(partitions(mayStore:)))
        if !candidates.isEmpty { try await search(latest(in: candidates, .confirmedIfReachable)) }
        let due = Set(homes.values).union(authors.map { partition(of: $0) })
        return (try await latest(in: due, .local(user)), homes)
    }

    /// Returns the files of one user whose usage permits their removal, which is none of them while
    /// the index is incomplete. It fails if a partition is unavailable and could keep a file.
    ///
    /// - Parameter erased: A room whose events count as erased.
    package func files(
        among files: [MediaListItem],
        without erased: RoomID? = nil,
        where isRemovable: (MediaListItem, FileUsage) -> Bool
    ) async throws -> [MediaListItem] {
        func isUnused(_ file: MediaListItem, _ view: ReadView, in all: [PartitionID]) throws -> Bool
        {
            let known = FileReferences(
                id: file.id,
                uploader: file.row.userID,
                view: view,
                partitions: all
            )
            return isRemovable(file, try known.usage(without: erased))
        }
        let local = view()
        let candidates = try files.filter { file in
            let home = local.home(of: file.row.userID)
            return try isUnused(file, local, in: home.fileListing(file.id.text) + [home.partition])
        }
        guard !candidates.isEmpty, try local.isFileIndexComplete() else { return [] }
        let view = try await latest(in: Set(map.all), .linearizable)
        return try candidates.filter { try isUnused($0, view, in: map.all) }
    }
}

extension ReadView {
    /// Returns whether a file belonged to messages, which have all ended.
    package func isWithdrawn(_ file: MediaListItem) throws -> Bool {
        let uploader = file.row.userID
        return try !home(of: uploader).fileListing(file.id.text).isEmpty
            && FileReferences(
                id: file.id,
                uploader: uploader,
                view: self,
                partitions: store.map.all
            )
            .usage(without: nil).isWithdrawn
    }

    /// Returns whether a use makes a file a part of its event. The readers of an avatar or of a
    /// sticker from a widget also get its URI in ways that the server cannot see.
    fileprivate func isAttachment(_ file: FileMention, of author: UserID) throws -> Bool {
        switch file.use {
        case .text, .attachment: true
        case .sticker: try home(of: author).accountData(author, nil, "m.widgets") == nil
        case .memberAvatar:
            try !files(ofAccountItem: .profile(author)).contains { $0.mediaID == file.mediaID }
        case .passive: false
        }
    }
}

extension MediaRow {
    fileprivate var isDownloadable: Bool {
        if case .stored = content { !isQuarantined } else { false }
    }
}
