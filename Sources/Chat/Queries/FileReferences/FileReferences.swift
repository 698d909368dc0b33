import Homeserver
import MatrixModel
package import Primitives
import Projections

/// What the references to a file mean for its removal.
package struct FileUsage: Sendable {
    /// Whether any content that still exists refers to the file.
    package var isReferenced = false
    /// Like `isReferenced`, but without the room state that has been replaced. If it is true, the
    /// following properties are incomplete.
    package var isInUse = false
    package var isAttached = false
    /// Whether a legal hold or its grace period has preserved a redacted event with the file.
    package var hasHeldOriginal = false
    package var lastRedactedAt = WallTime.zero

    /// Whether the file belonged to messages, which have all ended.
    package var isWithdrawn: Bool { isAttached && !isReferenced }
}

/// The references to one file in some partitions of a view. They decide who may download the file,
/// and whether it can be removed.
///
/// A file is open to all users until its uploader *attaches* it to an event. The references of other
/// users never attach it, because the file could belong to an end-to-end encrypted message.
struct FileReferences {
    let id: MediaID
    let uploader: UserID
    let view: ReadView
    let partitions: [PartitionID]

    /// Returns whether a reader may download the file.
    ///
    /// - Parameter judgesUnchecked: Whether the references that no gateway has checked can count.
    func allow(_ reader: FileReader, judgesUnchecked: Bool = true) throws -> Bool {
        var (isAttached, isAllowed) = (false, false)
        var visibility = ReferrerVisibility(reader, view)
        func grants(_ reference: FileReferenceRow, _ rows: StateReader) throws -> Bool {
            let referrer = reference.referrer
            return try (reader.userID == uploader || visibility.includes(referrer))
                && isLive(referrer)
                && (reference.standing.counts || isPermitted(uncheckedFrom: referrer, rows))
        }
        // The rooms that the reader has never been in rarely give access, so they come last.
        var foreign: [(FileReferenceRow, StateReader)] = []
        try visit { reference, rows in
            if reference.standing == .attached { isAttached = true }
            guard reference.standing.counts || judgesUnchecked && reference.standing == .unchecked
            else { return true }
            if try reader.userID != uploader && visibility.isForeign(reference.referrer) {
                foreign.append((reference, rows))
            } else {
                isAllowed = try grants(reference, rows)
            }
            return !isAllowed
        }
        if try isAllowed || foreign.contains(where: grants) { return true }
        guard !isAttached else { return false }
        guard reader.userID != uploader, let context = try uploadContext(), context.hasLostMessage
        else { return true }
        return try context.encrypted.contains { try visibility.includes($0) && isLive($0) }
    }

    private func isPermitted(
        uncheckedFrom referrer: FileReferrer,
        _ rows: StateReader
    ) throws -> Bool {
        guard let one = try rows.unsettledReference(to: id.text, from: referrer) else {
            return false
        }
        return try isOwn(one.file, of: one.author) || isRepeated(by: one.author, referrer)
            || allow(FileReader(one.author), judgesUnchecked: false)
    }

    /// Returns whether the author of a reference counts as the file's uploader. A bridge can upload
    /// a file with one of its accounts, and send it with others.
    func isOwn(_ mention: FileMention, of author: UserID) throws -> Bool {
        if author == uploader { return true }
        return try mention.use != .text
            && [author, uploader].allSatisfy {
                try view.home(of: $0).account($0)?.isBridged == true
            }
    }

    /// Returns whether the server repeats room state with a file that the room already has.
    func isRepeated(by author: UserID, _ referrer: FileReferrer?) throws -> Bool {
        guard author.isServerNoticesUser, case .state(let roomID, _)? = referrer else {
            return false
        }
        var isFound = false
        try view.home(of: roomID).references(to: id.text, in: roomID) {
            isFound = $0.standing.counts
            return !isFound
        }
        return isFound
    }

    /// Returns the usage of the file. A reference that is not checked yet keeps the file.
    ///
    /// - Parameter erased: A room whose events count as erased.
    func usage(without erased: RoomID?) throws -> FileUsage {
        var usage = FileUsage()
        try visit { reference, rows in
            let referrer = reference.referrer
            if reference.standing == .attached { usage.isAttached = true }
            guard reference.standing != .refused else { return true }
            guard let (roomID, position) = referrer.event else {
                usage.isInUse = try isLive(referrer)
                return !usage.isInUse
            }
            guard roomID != erased, let (room, event) = try event(in: roomID, at: position) else {
                return true
            }
            if let redaction = event.redactedBy {
                if try rows.heldOriginal(at: position, in: room) != nil {
                    usage.hasHeldOriginal = true
                }
                // An expired thread root is stored as redacted by itself.
                guard redaction != event.eventID else { return true }
                let time = try rows.event(redaction, in: room)?.event.receivedAt ?? .zero
                usage.lastRedactedAt = max(usage.lastRedactedAt, time)
            } else {
                usage.isReferenced = true
                usage.isInUse =
                    try event.stateKey.map {
                        try rows.state(event.type, $0, in: room)?.position == position
                    }
                    ?? true
            }
            return !usage.isInUse
        }
        if usage.isInUse { usage.isReferenced = true }
        return usage
    }

    private func visit(_ body: (FileReferenceRow, StateReader) throws -> Bool) throws {
        var shouldContinue = true
        for partition in partitions where shouldContinue {
            let rows = view.reader(partition)
            try rows.references(to: id.text) {
                shouldContinue = try body($0, rows)
                return shouldContinue
            }
        }
    }

    /// Returns whether some content still exists, and still refers to the file.
    private func isLive(_ referrer: FileReferrer) throws -> Bool {
        if let (roomID, position) = referrer.event {
            return try event(in: roomID, at: position).map { $0.event.redactedBy == nil } ?? false
        }
        return try view.files(ofAccountItem: referrer).contains { $0.mediaID == id.text }
    }

    /// Returns an event without decrypting it, or nil if it has expired or was erased.
    private func event(
        in roomID: RoomID,
        at position: StreamPosition
    ) throws -> (room: RoomRow, event: StoredEvent)? {
        let rows = view.home(of: roomID)
        guard let room = try rows.room(roomID),
            let event = try rows.event(at: position, in: room)?.event
        else { return nil }
        for keyID in [room.keyID, event.senderKeyID] {
            if case .destroyed = view.decryptor.key(keyID) { return nil }
        }
        return (room, event)
    }
}

extension ReadView {
    /// Returns the files to which an item of an account refers now.
    func files(ofAccountItem referrer: FileReferrer) throws -> [FileMention] {
        let contents: [[UInt8]?]
        switch referrer {
        case .message, .state: contents = []
        case .profile(let user):
            let row = try home(of: user).profile(user)
            contents = [
                try row.flatMap { try decryptor.decrypt($0.ciphertext, for: .profile(user)) }
            ]
        case .accountData(let user, let room, let type):
            contents = [
                try accountData(user, room.raw.isEmpty ? nil : RoomID(trusted: room.raw), type)
            ]
        case .delayedEvent(let user):
            contents = try delayedEvents(of: user).map { $0.event.send.draft.content }
        }
        return contents.flatMap { FileMention.all(in: $0 ?? [], ofEvent: nil, on: serverName) }
    }

    var serverName: ServerName { ServerName(trusted: settings.serverName) }

    /// Returns whether the index has the references of all content. Until then, no file is attached,
    /// and no file counts as unused.
    package func isFileIndexComplete() throws -> Bool {
        try reader(.control).initialFeatureLevel().indexesFiles
            || store.map.all.allSatisfy { try reader($0).fileIndexProgress() == .complete }
    }
}
