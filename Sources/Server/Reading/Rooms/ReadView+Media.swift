package import Homeserver
import Keyspace
package import MatrixModel
package import Primitives
import Projections
import Sync

/// An uploaded file in an operator's list.
package struct MediaLine: Sendable {
    package let id: MediaID
    package let row: MediaRow
}

extension ReadView {
    /// Files that people named in a room, by who did. What is encrypted end to end names none that the server could read.
    package func mediaNamed(in roomID: RoomID) throws(MatrixError) -> [UserID: Set<ByteString>] {
        try answering {
            guard let rows = try rows(of: roomID) else { return [:] }
            var found: [UserID: Set<ByteString>] = [:]
            try rows.timeline(from: .zero, to: .end, reverse: false) { passing in
                guard let glance = passing.glance, !glance.hasType("m.room.member"),
                    !glance.hasType("m.sticker"), !glance.hasType("m.room.encrypted")
                else { return true }
                let event = try passing.render()
                let named = mediaIDs(in: event.members)
                if !named.isEmpty { found[event.sender, default: []].formUnion(named) }
                return true
            }
            return found
        }
    }

    /// Of this server, wherever they stand in a text.
    private func mediaIDs(in text: [UInt8]) -> Set<ByteString> {
        let prefix = Array("mxc://\(settings.serverName)/".utf8)
        var found: Set<ByteString> = []
        var start = text.startIndex
        while let first = text[start...].firstIndex(of: prefix[0]) {
            start = first + 1
            guard text[first...].starts(with: prefix) else { continue }
            let id = text[(first + prefix.count)...].prefix(MediaID.textCount)
            if let id = MediaID(String(decoding: id, as: UTF8.self)) {
                found.insert(ByteString(id.text))
            }
        }
        return found
    }

    /// Files of a user, in no order of time; some at a time.
    package func media(
        of userID: UserID,
        after id: String = "",
        limit: Int
    ) throws(MatrixError) -> [MediaLine] {
        try answering {
            let rows = home(of: userID)
            return try rows.mediaIDs(of: userID, after: id, limit: limit).compactMap { text in
                guard let id = MediaID(text), let row = try rows.media(text) else { return nil }
                return MediaLine(id: id, row: row)
            }
        }
    }

    /// Whether any file of a user is older than that.
    package func hasMedia(of userID: UserID, before moment: WallTime) throws(MatrixError) -> Bool {
        try answering {
            let rows = home(of: userID)
            return try rows.mediaIDs(of: userID, limit: .max).contains {
                try rows.media($0).map { $0.createdAt < moment } ?? false
            }
        }
    }

    /// The picture that a user is known by.
    package func picture(of userID: UserID) throws(MatrixError) -> Set<ByteString> {
        try answering {
            let picture = try account(userID)?.profile().avatarURL
            return mediaIDs(in: Array((picture ?? "").utf8))
        }
    }

    /// The pictures that rooms are known by, whoever uploaded them, and wherever those people are now.
    package func picturesOfRooms() throws(MatrixError) -> Set<ByteString> {
        try answering {
            var found: Set<ByteString> = []
            // Of one that is out of service nobody can tell: then there is no answer.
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
