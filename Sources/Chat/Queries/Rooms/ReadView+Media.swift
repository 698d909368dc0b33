package import Homeserver
package import MatrixModel
package import Primitives
import Projections
import Sync

/// An uploaded file in a list for administrators.
package struct MediaListItem: Sendable {
    package let id: MediaID
    package let row: MediaRow
}

extension ReadService {
    /// Returns the files to which no avatar, account data or readable event of another room
    /// refers. In the worst case, this reads all accounts and the events of all rooms once.
    ///
    /// - Parameter files: Media IDs by user. IDs that the user did not upload are ignored.
    /// - Returns: `isCertain` is false if another room has an end-to-end encrypted event, which
    ///   could refer to any of the files.
    package func media(
        _ files: [UserID: Set<ByteString>],
        unusedOutside excluded: RoomID
    ) async throws -> (ids: Set<ByteString>, isCertain: Bool) {
        var (unused, isCertain) = (Set<ByteString>(), true)
        guard !files.isEmpty else { return (unused, isCertain) }
        let view = try await latest(in: Set(map.all), .linearizable)
        for (user, ids) in files {
            let own = try ids.filter { try view.home(of: user).media($0.raw)?.userID == user }
            unused.formUnion(own)
        }
        for user in try view.accounts().map(\.userID) where !unused.isEmpty {
            unused.subtract(try view.avatarMediaIDs(of: user))
            for item in try view.home(of: user).accountData(user) where item.roomID != excluded {
                let content = try view.accountData(user, item.roomID, item.type)
                unused.subtract(view.mediaIDs(in: content ?? []))
            }
            for send in try view.delayedEvents(of: user).map(\.event.send)
            where send.roomID != excluded {
                unused.subtract(view.mediaIDs(in: send.draft.content))
                if send.draft.type == "m.room.encrypted" { isCertain = false }
            }
            await Task.yield()
        }
        for reader in map.all.map({ view.reader($0) }) {
            for (roomID, _) in try reader.named(reader.keys.rooms, as: RoomID.self) {
                var next: StreamPosition? = roomID == excluded ? nil : .zero
                while !unused.isEmpty, let start = next.take() {
                    var count = 0
                    try view.heldEvents(in: roomID, from: start, to: .end) { event, redactedBy in
                        if redactedBy == nil, !event.isErased {
                            unused.subtract(view.mediaIDs(in: event.members))
                            if event.type == "m.room.encrypted" { isCertain = false }
                        }
                        count += 1
                        if count == 1_000 { next = StreamPosition(event.position) }
                        return next == nil
                    }
                    // Requests share this thread.
                    await Task.yield()
                }
            }
        }
        return (unused, isCertain)
    }
}

extension ReadView {
    /// Returns the files that a room's events refer to, by sender. References in end-to-end
    /// encrypted events are not visible to the server.
    package func mediaReferenced(in roomID: RoomID) throws(MatrixError) -> [UserID: Set<ByteString>]
    {
        try mappingErrors {
            guard let rows = try rows(of: roomID) else { return [:] }
            var found: [UserID: Set<ByteString>] = [:]
            try rows.timeline(from: .zero, to: .end, reverse: false) { scanned in
                guard let header = scanned.header, !header.hasType("m.room.member"),
                    !header.hasType("m.sticker"), !header.hasType("m.room.encrypted")
                else { return true }
                let event = try scanned.render()
                let named = mediaIDs(in: event.members)
                if !named.isEmpty { found[event.sender, default: []].formUnion(named) }
                return true
            }
            return found
        }
    }

    /// Returns the IDs of this server's files that appear anywhere in `text`.
    func mediaIDs(in text: [UInt8]) -> Set<ByteString> {
        let prefix = Array("mxc://\(settings.serverName)/".utf8)
        var found: Set<ByteString> = []
        var start = text.startIndex
        while let first = text[start...].firstIndex(of: prefix[0]) {
            start = first + 1
            guard text[first...].starts(with: prefix) else { continue }
            let rest = text[(first + prefix.count)...].prefix(MediaID.textCountMax)
            let id = String(decoding: rest.prefix(while: MediaID.allows), as: UTF8.self)
            if id.utf8.count == MediaID.textCount || !id.isEmpty && service.isImported {
                found.insert(ByteString(id))
            }
            // Other text can follow an ID of this server without a separator.
            if let own = MediaID(String(id.prefix(MediaID.textCount))),
                own.partitionHint.map(store.map.isData) == true
            {
                found.insert(ByteString(own.text))
            }
        }
        return found
    }

    /// Returns a page of a user's files. The order is not chronological.
    package func media(
        of userID: UserID,
        after id: String = "",
        limit: Int
    ) throws(MatrixError) -> [MediaListItem] {
        try mappingErrors {
            let rows = home(of: userID)
            return try rows.mediaIDs(of: userID, after: id, limit: limit).compactMap { text in
                guard let id = MediaID(text), let row = try rows.media(text) else { return nil }
                return MediaListItem(id: id, row: row)
            }
        }
    }

    /// Returns whether the user has a file that was uploaded before `time`.
    package func hasMedia(of userID: UserID, before time: WallTime) throws(MatrixError) -> Bool {
        try mappingErrors {
            let rows = home(of: userID)
            return try rows.mediaIDs(of: userID, limit: .max).contains {
                try rows.media($0).map { $0.createdAt < time } ?? false
            }
        }
    }

    /// Returns the media ID of a user's avatar.
    package func avatarMediaIDs(of userID: UserID) throws(MatrixError) -> Set<ByteString> {
        try mappingErrors {
            let avatarURL = try account(userID)?.profile().avatarURL
            return mediaIDs(in: Array((avatarURL ?? "").utf8))
        }
    }

    /// Returns the media IDs of all room avatars, regardless of who uploaded them and whether those
    /// users are still members.
    package func roomAvatars() throws(MatrixError) -> Set<ByteString> {
        try mappingErrors {
            var found: Set<ByteString> = []
            // All partitions are read, so that the call fails instead of returning an incomplete
            // result if one is out of service.
            for partition in store.map.all {
                let reader = reader(partition)
                for (roomID, room) in try reader.named(reader.keys.rooms, as: RoomID.self) {
                    let rows = RoomRows(roomID, room, reader, service.renderer)
                    guard let event = try rows.currentState("m.room.avatar") else { continue }
                    found.formUnion(mediaIDs(in: event.members))
                }
            }
            return found
        }
    }
}
