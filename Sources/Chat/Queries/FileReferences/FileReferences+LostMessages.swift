import Homeserver
import MatrixModel
import MatrixRules
import Primitives
import Projections
import Sync
import Synchronization

/// What the uploader of a file sent at about the time of the upload.
///
/// A message that was deleted or expired before the index existed has left no reference. Only its
/// sender and its time connect it to its file. This can be a coincidence, so it restricts downloads,
/// but never removes a file.
struct UploadContext: Sendable {
    /// Whether the uploader may have sent the file in a message that was deleted or has expired.
    var hasLostMessage = false
    /// The next encrypted message in each room. Some bots do not encrypt the files of such messages.
    var encrypted: [FileReferrer] = []
}

extension FileReferences {
    /// The longest time between an upload and its message.
    private static let sendingMilliseconds: UInt64 = 600_000
    /// The number of the uploader's messages without a file that separate an upload from later ones.
    private static let textsMax = 3

    /// Returns the context of a file whose messages the index may have missed, or nil for other files.
    func uploadContext() throws -> UploadContext? {
        let home = view.home(of: uploader)
        guard let row = try home.media(id.text), try view.predatesIndex(id, row),
            try !view.mayBeCiphertext(id, row), try view.isFileIndexComplete()
        else { return nil }
        if let known = view.service.uploadContexts.withLock({ $0.find(id) }) { return known }
        var context = UploadContext()
        for (roomID, _) in try home.memberships(uploader) {
            if let rows = try view.rows(of: roomID) {
                try search(rows, around: row.createdAt, into: &context)
            }
        }
        if !context.hasLostMessage { context.encrypted = [] }
        view.service.uploadContexts.withLock { $0.keep(context, id) }
        return context
    }

    private func search(
        _ rows: RoomRows,
        around time: WallTime,
        into context: inout UploadContext
    ) throws {
        let end = view.end(of: rows)
        let middle = try rows.boundary(of: time, before: end)
        let margin = Self.sendingMilliseconds
        let period = time.subtracting(milliseconds: margin)...time.adding(milliseconds: margin)
        if try middle < rows.reader.head(rows.room)?.expiredEnd ?? .zero {
            let last = try rows.boundary(of: period.upperBound, before: end)
            let changes = try rows.memberships(of: uploader).filter { $0.position < last.raw }
            let first = changes.lastIndex { $0.position < middle.raw } ?? 0
            if changes[first...].contains(where: { $0.value == .join }) {
                context.hasLostMessage = true
            }
        }
        let use = FileMention(mediaID: id.text, use: .attachment)
        var encrypted: FileReferrer?
        var textCount = 0
        func examine(_ event: RoomRows.ScannedEvent) throws -> Bool {
            guard let header = event.header, header.timelineTime.map(period.contains) == true
            else { return false }
            guard !header.hasType("m.reaction"), try isOwn(use, of: header.senderText) else {
                return true
            }
            let isRedacted = header.relationStatus?.isRedacted == true
            if !header.hasType("m.room.encrypted") {
                if isRedacted {
                    context.hasLostMessage = true
                } else if !header.isState, header.isSent(by: uploader),
                    try view.mediaIDs(in: event.renderUncached().members).isEmpty
                {
                    textCount += 1
                }
            } else if event.position >= middle, !isRedacted, encrypted == nil {
                encrypted = .message(rows.roomID, event.position)
            }
            return textCount < Self.textsMax
        }
        // A client can send the message before the upload is complete.
        try rows.timeline(from: .zero, to: middle, reverse: true, examine)
        textCount = 0
        try rows.timeline(from: middle, to: end, reverse: false, examine)
        if let encrypted { context.encrypted.append(encrypted) }
    }
}

extension ReadView {
    /// Returns whether a file was imported, or was stored before the search for references began.
    func predatesIndex(_ id: MediaID, _ row: MediaRow) throws -> Bool {
        let rows = home(of: row.userID)
        guard case .stored(let file) = row.content else { return false }
        return try id.partitionHint != rows.partition || file.index < rows.fileIndexStart()
    }

    /// Returns whether a file can be the attachment of an end-to-end encrypted message, which clients
    /// upload without a type and a name.
    func mayBeCiphertext(_ id: MediaID, _ row: MediaRow) throws -> Bool {
        guard let file = try service.media(id, row), file.type == "application/octet-stream",
            file.name.isEmpty
        else { return false }
        return try !home(of: row.userID).publishedKeys(of: row.userID).isEmpty
    }
}
