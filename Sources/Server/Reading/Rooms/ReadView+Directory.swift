import ChangeFeeds
import Homeserver
import Keyspace
package import MatrixModel
import MatrixRules
package import Primitives
import Projections
import Sync
import Synchronization

/// `GET` or `POST /publicRooms`.
package struct PublicRoomsRequest: Sendable {
    package var limit: Int?
    package var since: String?
    /// Words to look for in name, topic and canonical alias.
    package var searchTerm: String?
    /// Room types wanted; nil among them means rooms without a type.
    package var roomTypes: Set<ByteString?>?

    package init(
        limit: Int? = nil,
        since: String? = nil,
        searchTerm: String? = nil,
        roomTypes: Set<ByteString?>? = nil
    ) {
        self.limit = limit
        self.since = since
        self.searchTerm = searchTerm
        self.roomTypes = roomTypes
    }

    /// The body of the `POST`; an empty object asks for everything.
    package init(body: JSONView) throws(MatrixError) {
        guard body.isObject else { throw .badJSON("The request body must be a JSON object") }
        if let limit = try body.integer("limit") {
            guard limit >= 0 else { throw .badJSON("limit must be a non-negative integer") }
            self.limit = Int(clamping: limit)
        }
        since = try body.text("since")
        guard let filter = try body.object("filter") else { return }
        searchTerm = try filter.text("generic_search_term")
        roomTypes = try filter.roomTypes("room_types")
    }
}

/// A listed room as the directory shows it.
struct PublicRoom: Sendable {
    let roomID: RoomID
    let joined: Int
    /// Of the room's newest event: whatever is shown was read no later.
    let last: StreamPosition
    /// It was so at this log index of the room's partition.
    var asOf: LogIndex
    /// What follows was read as well.
    var isWhole = false
    var name: String?
    var topic: String?
    var alias: String?
    var avatarURL: String?
    var joinRule: String?
    /// Rooms whose members may come in, where the rule says so.
    var allowedRooms: [RoomID] = []
    var roomType: ByteString?
    /// The algorithm by which it is encrypted.
    var encryption: String?
    var version = ""
    var isWorldReadable = false
    var guestsMayJoin = false

    /// Of each text a search looks at so many characters.
    private static let searchedMax = 1_024

    func matches(_ pattern: TypePattern) -> Bool {
        [name, topic, alias].contains { text in
            guard let text else { return false }
            let start = String(text.unicodeScalars.prefix(Self.searchedMax))
            return pattern.matches(start.lowercased())
        }
    }

    /// Roughly what this takes in memory, in bytes.
    var cost: Int {
        [name, topic, alias, avatarURL, roomType?.raw].reduce(256) { $0 + ($1?.utf8.count ?? 0) }
    }

    func write(into writer: inout JSONWriter) {
        writer.beginObject()
        writeMembers(into: &writer)
        writer.endObject()
    }

    func writeMembers(into writer: inout JSONWriter) {
        if let avatarURL { writer.member("avatar_url", avatarURL) }
        if let alias { writer.member("canonical_alias", alias) }
        writer.member("guest_can_join", guestsMayJoin)
        if let joinRule { writer.member("join_rule", joinRule) }
        if let name { writer.member("name", name) }
        writer.member("num_joined_members", joined)
        writer.member("room_id", roomID)
        if let roomType { writer.member("room_type", roomType) }
        if let topic { writer.member("topic", topic) }
        writer.member("world_readable", isWorldReadable)
    }
}

/// What the directory knows of rooms, for as long as nothing happens in them: each page sorts all that are
/// listed, and a search looks at them. Holds opened content: empty it when keys are destroyed.
final class DirectoryCache: Sendable {
    private struct State {
        var rooms: [RoomID: PublicRoom] = [:]
        var cost = 0
    }

    private let costMax: Int
    private let state = Mutex(State())

    /// - Parameter bytes: of memory, roughly.
    init(bytes: Int) { costMax = bytes }

    func find(_ roomIDs: [RoomID]) -> [PublicRoom?] {
        state.withLock { state in roomIDs.map { state.rooms[$0] } }
    }

    func keep(_ rooms: [PublicRoom]) {
        state.withLock { state in
            for room in rooms {
                if state.cost + room.cost > costMax { state = State() }
                let before = state.rooms.updateValue(room, forKey: room.roomID)
                state.cost += room.cost - (before?.cost ?? 0)
            }
        }
    }

    func removeAll() { state.withLock { $0 = State() } }
}

extension ReadView {
    /// A page of the public directory, the fullest rooms first, gathered from all partitions.
    /// Tokens are `o` and how many rooms came before.
    package func publicRooms(_ request: PublicRoomsRequest) throws(MatrixError) -> [UInt8] {
        try answering {
            let offset = try offset(request.since)
            let limit = max(
                1,
                min(request.limit ?? settings.publicRoomsMax, settings.publicRoomsMax)
            )
            var listed = try listedRooms()
            if request.searchTerm?.isEmpty == false || request.roomTypes != nil {
                let term = searchTerm(request.searchTerm ?? "")
                let pattern = TypePattern(containing: term)
                var filter = RoomListFilter()
                filter.types = request.roomTypes
                listed = try listed.compactMap { entry in
                    let room = try details(entry)
                    if !term.isEmpty, !room.matches(pattern) { return nil }
                    return filter.permits(type: room.roomType) ? room : nil
                }
            }
            let page = try listed.dropFirst(offset).prefix(limit).map {
                try details($0)
            }
            return write(page, offset: offset, limit: limit, total: listed.count)
        }
    }

    private func write(_ page: [PublicRoom], offset: Int, limit: Int, total: Int) -> [UInt8] {
        var writer = JSONWriter(reserving: 256 + page.count * 320)
        writer.beginObject()
        writer.key("chunk")
        writer.beginArray()
        for room in page { room.write(into: &writer) }
        writer.endArray()
        if offset + page.count < total { writer.member("next_batch", "o\(offset + page.count)") }
        if offset > 0 { writer.member("prev_batch", "o\(max(0, offset - limit))") }
        writer.member("total_room_count_estimate", total)
        writer.endObject()
        return writer.finish()
    }

    /// In small letters, and no longer than a user ID: it is held against all there is.
    func searchTerm(_ text: String) -> String {
        String(text.unicodeScalars.prefix(255)).lowercased()
    }

    func offset(_ token: String?) throws(MatrixError) -> Int {
        guard let token, !token.isEmpty else { return 0 }
        guard token.utf8.first == UInt8(ascii: "o"), let offset = Int(token.dropFirst()),
            offset >= 0
        else {
            throw .invalidParam(
                "Invalid since parameter: not a pagination token from this room directory"
            )
        }
        return offset
    }

    /// Rooms in which nothing happened, as the feed knows, are as they were.
    private func listedRooms() throws -> [PublicRoom] {
        var listed: [(roomID: RoomID, partition: PartitionID)] = []
        for partition in served {
            listed += try reader(partition).publicRooms().map { ($0, partition) }
        }
        let known = service.opened.directory.find(listed.map(\.roomID))
        let activity = service.feed.activity(
            of: zip(listed, known).map { ($0.roomID, $0.partition, $1?.asOf ?? .zero) }
        )
        var found: [PublicRoom] = []
        var news: [PublicRoom] = []
        for (number, (roomID, partition)) in listed.enumerated() {
            if let room = known[number], activity[number] == .quiet {
                found.append(room)
            } else if let room = try listedRoom(roomID, in: partition, known[number]) {
                found.append(room)
                news.append(room)
            }
        }
        service.opened.directory.keep(news)
        return found.sorted { ($1.joined, $0.roomID) < ($0.joined, $1.roomID) }
    }

    private func listedRoom(
        _ roomID: RoomID,
        in partition: PartitionID,
        _ known: PublicRoom?
    ) throws -> PublicRoom? {
        let reader = reader(partition)
        guard let row = try reader.room(roomID), let head = try reader.head(row) else { return nil }
        // A receipt is no event.
        if var known, known.last == head.lastPosition {
            known.asOf = applied(partition)
            return known
        }
        return PublicRoom(
            roomID: roomID,
            joined: Int(head.counts.joined),
            last: head.lastPosition,
            asOf: applied(partition)
        )
    }

    private func details(_ entry: PublicRoom) throws -> PublicRoom {
        if entry.isWhole { return entry }
        var entry = entry
        guard let rows = try rows(of: entry.roomID) else { return entry }
        func content(_ type: ByteString) throws -> JSONView? {
            guard let event = try rows.currentState(type) else { return nil }
            return try? JSONDocument(parsing: event.content).root
        }
        entry.name = try content("m.room.name")?["name"]?.string
        entry.topic = try content("m.room.topic")?["topic"]?.string
        entry.alias = try content("m.room.canonical_alias")?["alias"]?.string
        entry.avatarURL = try content("m.room.avatar")?["url"]?.string
        let rules = try content("m.room.join_rules")
        entry.joinRule = rules?["join_rule"]?.string
        entry.allowedRooms = JoinRules(rules).allowedRooms
        entry.encryption = try content("m.room.encryption")?["algorithm"]?.string
        entry.version = rows.room.version
        entry.roomType = try content("m.room.create")?["type"]?.string.map { ByteString($0) }
        entry.isWorldReadable =
            try content("m.room.history_visibility")?["history_visibility"]?
            .isString("world_readable") ?? false
        entry.guestsMayJoin =
            try content("m.room.guest_access")?["guest_access"]?.isString("can_join") ?? false
        entry.isWhole = true
        service.opened.directory.keep([entry])
        return entry
    }

    /// What a room says of itself to who is not in it; nil for a room that is not there, or out of service.
    func portrait(of roomID: RoomID) throws -> PublicRoom? {
        let partition = service.map.partition(of: roomID)
        guard served.contains(partition) else { return nil }
        let known = service.opened.directory.find([roomID])[0]
        return try listedRoom(roomID, in: partition, known).map { try details($0) }
    }

    /// `GET /rooms/{roomId}/aliases`: the local aliases as they are now, for whoever is in the room,
    /// or for anybody if it is open to all.
    package func aliases(roomID: RoomID, by requester: Requester) throws(MatrixError) -> [UInt8] {
        try answering {
            let access = try access(roomID, requester)
            guard access.isJoined || access.visible.visibility == .worldReadable else {
                throw MatrixError.forbidden("You are not in this room")
            }
            let found = try aliases(of: roomID)
            var writer = JSONWriter()
            writer.beginObject()
            writer.key("aliases")
            writer.beginArray()
            for alias in found.sorted() { writer.string(alias) }
            writer.endArray()
            writer.endObject()
            return writer.finish()
        }
    }

    func aliases(of roomID: RoomID) throws -> [RoomAlias] {
        try served.flatMap { try reader($0).aliases(of: roomID) }
    }

    /// Refuses one more alias for a room that has as many as a room may have.
    package func checkAliasCount(of roomID: RoomID) throws(MatrixError) {
        try answering {
            guard try aliases(of: roomID).count < settings.aliasesMax else {
                throw MatrixError(
                    .userLimitExceeded,
                    "A room may have at most \(settings.aliasesMax) aliases",
                    fields: [JSONValue.Member("info_uri", "about:blank")]
                )
            }
        }
    }

    /// What an alias stands for; nil for none, and while it is only reserved.
    package func alias(_ alias: RoomAlias) throws(MatrixError) -> KnownAlias? {
        try answering {
            guard let row = try home(of: alias).alias(alias), row.isConfirmed else { return nil }
            return KnownAlias(roomID: row.roomID, creator: row.creator)
        }
    }
}

package struct KnownAlias: Sendable {
    package let roomID: RoomID
    package let creator: UserID
}
