import Homeserver
package import MatrixModel
import MatrixRules
package import Primitives
import Projections
import Sync
import UnicodeText

/// The parameters of `GET` or `POST /publicRooms`.
package struct PublicRoomsRequest: Sendable {
    package var limit: Int?
    package var since: String?
    /// The text to search for in the name, topic and canonical alias.
    package var searchTerm: String?
    /// The room types to include. A nil element selects rooms without a type.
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

    /// Parses the body of the `POST`. An empty object selects all rooms.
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

/// An entry of the public room directory.
struct PublicRoom: Sendable {
    let roomID: RoomID
    let joined: Int
    var name: String?
    var topic: String?
    var alias: String?
    var avatarURL: String?
    var joinRule: String?
    /// The rooms whose members may join under a restricted join rule.
    var allowedRooms: [RoomID] = []
    var roomType: ByteString?
    /// The end-to-end encryption algorithm.
    var encryption: String?
    var version = ""
    var isWorldReadable = false
    var guestsMayJoin = false
    /// The name, topic and alias, prepared for searching.
    var searchText = SearchText()

    /// The approximate memory size in bytes.
    var cost: Int {
        [name, topic, alias, avatarURL, roomType?.raw].reduce(256) { $0 + ($1?.utf8.count ?? 0) }
            + searchText.bytes.count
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

extension ReadView {
    /// Returns a page of the public room directory from all partitions, largest rooms first. A
    /// token is `o` followed by the number of preceding rooms.
    package func publicRooms(_ request: PublicRoomsRequest) throws(MatrixError) -> [UInt8] {
        try mappingErrors {
            let offset = try offset(request.since)
            let limit = max(
                1,
                min(request.limit ?? settings.publicRoomsMax, settings.publicRoomsMax)
            )
            var listed = try publishedRooms().compactMap { room -> (id: RoomID, joined: UInt64)? in
                guard let size = try room.size(), !size.isErased else { return nil }
                return (room.roomID, size.joined)
            }
            let query = SearchQuery(request.searchTerm ?? "")
            if !query.isEmpty || request.roomTypes != nil {
                var filter = RoomListFilter()
                filter.types = request.roomTypes
                listed = try listed.filter { entry in
                    guard let room = try publicSummary(of: entry.id) else { return false }
                    return query.matches(room.searchText) && filter.permits(type: room.roomType)
                }
            }
            listed.sort { ($1.joined, $0.id) < ($0.joined, $1.id) }
            let page = try listed.dropFirst(offset).prefix(limit).compactMap {
                try publicSummary(of: $0.id)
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

    private func loadSummary(_ rows: RoomRows) throws -> PublicRoom? {
        // Spaces can still name an erased room as a child.
        guard let room = try RoomMetadata(rows, self), !room.state.isErased else { return nil }
        var entry = PublicRoom(roomID: rows.roomID, joined: Int(room.head.counts.joined))
        func content(_ type: ByteString) throws -> JSONView? {
            guard let event = try rows.currentState(type) else { return nil }
            return try? JSONDocument(parsing: event.content).root
        }
        entry.name = try rows.text(.name)
        entry.topic = try rows.text(.topic)
        entry.alias = try rows.text(.alias)
        entry.avatarURL = try rows.text(.avatar)
        let rules = JoinRules(try content("m.room.join_rules"))
        // Clients treat a room without this field as public.
        entry.joinRule = (rules.rule ?? .invite).rawValue
        entry.allowedRooms = rules.allowedRooms
        entry.encryption = try rows.text(.encryption)
        entry.version = rows.room.version
        entry.roomType = try rows.text(.roomType).map { ByteString($0) }
        entry.isWorldReadable =
            try content("m.room.history_visibility")?["history_visibility"]?
            .isString("world_readable") ?? false
        entry.guestsMayJoin =
            try content("m.room.guest_access")?["guest_access"]?.isString("can_join") ?? false
        entry.searchText = SearchText(entry.name, entry.topic, entry.alias)
        return entry
    }

    /// Returns the summary of a room for non-members, or nil if the room does not exist or is out
    /// of service.
    func publicSummary(of roomID: RoomID) throws -> PublicRoom? {
        try service.caches.directory.summaries.value(of: roomID, in: self, load: loadSummary)
    }

    /// Serves `GET /rooms/{roomId}/aliases`: the current local aliases. The requester must be
    /// joined unless the room is world-readable.
    package func aliases(roomID: RoomID, by requester: Requester) throws(MatrixError) -> [UInt8] {
        try mappingErrors {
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

    /// Returns the confirmed aliases of a room, without checking access to it.
    package func aliases(of roomID: RoomID) throws -> [RoomAlias] {
        try served.flatMap { try reader($0).aliases(of: roomID) }
    }

    /// Throws if the room already has the maximum number of aliases.
    package func checkAliasCount(of roomID: RoomID) throws(MatrixError) {
        try mappingErrors {
            guard try aliases(of: roomID).count < settings.aliasesMax else {
                throw MatrixError(
                    .userLimitExceeded,
                    "A room may have at most \(settings.aliasesMax) aliases",
                    fields: [JSONValue.Member("info_uri", "about:blank")]
                )
            }
        }
    }

    /// Resolves an alias. Returns nil if it does not exist or is only reserved.
    package func alias(_ alias: RoomAlias) throws(MatrixError) -> KnownAlias? {
        try mappingErrors {
            guard let row = try home(of: alias).alias(alias), row.isConfirmed else { return nil }
            return KnownAlias(roomID: row.roomID, creator: row.creator)
        }
    }
}

/// The room to which an alias points, and the user who created the alias.
package struct KnownAlias: Sendable {
    package let roomID: RoomID
    package let creator: UserID
}
