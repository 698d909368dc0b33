import ChangeFeeds
import Encryption
import Homeserver
package import MatrixModel
import MatrixRules
package import Primitives
import Projections
import Sync
import Synchronization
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
    /// The position of the room's newest event when this entry was read.
    let last: StreamPosition
    /// The log index of the room's partition at which this entry was current.
    var asOf: LogIndex
    /// Whether the following properties have been loaded.
    var hasDetails = false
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

/// A cache of room directory entries, each valid until its room changes. Every page sorts all
/// listed rooms, and a search examines all of them. The cache holds decrypted content, so it must
/// be emptied when keys are destroyed.
final class DirectoryCache: Sendable {
    private struct State {
        var rooms: [RoomID: PublicRoom] = [:]
        var cost = 0
        var generation = 0
    }

    private let costMax: Int
    private let state = Mutex(State())

    /// - Parameter bytes: The approximate memory limit.
    init(bytes: Int) { costMax = bytes }

    func find(_ roomIDs: [RoomID]) -> [PublicRoom?] {
        state.withLock { state in roomIDs.map { state.rooms[$0] } }
    }

    /// The number of calls to `removeAll`.
    var generation: Int { state.withLock { $0.generation } }

    /// Stores entries, unless the cache was emptied after `generation` was read. The entries may
    /// then contain erased text.
    func keep(_ rooms: [PublicRoom], since generation: Int) {
        state.withLock { state in
            guard state.generation == generation else { return }
            for room in rooms {
                if state.cost + room.cost > costMax { state = State(generation: generation) }
                let before = state.rooms.updateValue(room, forKey: room.roomID)
                state.cost += room.cost - (before?.cost ?? 0)
            }
        }
    }

    func removeAll() { state.withLock { $0 = State(generation: $0.generation + 1) } }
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
            var listed = try listedRooms()
            let query = SearchQuery(request.searchTerm ?? "")
            if !query.isEmpty || request.roomTypes != nil {
                var filter = RoomListFilter()
                filter.types = request.roomTypes
                listed = try listed.compactMap { entry in
                    let room = try details(entry)
                    guard query.matches(room.searchText) else { return nil }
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

    /// Returns all listed rooms. Cached entries are reused for rooms in which the change feed
    /// reports no activity.
    private func listedRooms() throws -> [PublicRoom] {
        var listed: [(roomID: RoomID, partition: PartitionID)] = []
        for partition in served {
            listed += try reader(partition).publicRooms().map { ($0, partition) }
        }
        let generation = service.caches.directory.generation
        let known = service.caches.directory.find(listed.map(\.roomID))
        let activity = service.feed.activity(
            of: zip(listed, known).map { ($0.roomID, $0.partition, $1?.asOf ?? .zero) }
        )
        var found: [PublicRoom] = []
        var refreshed: [PublicRoom] = []
        for (number, (roomID, partition)) in listed.enumerated() {
            if let room = known[number], activity[number] == .quiet {
                found.append(room)
            } else if let room = try listedRoom(roomID, in: partition, known[number]) {
                found.append(room)
                refreshed.append(room)
            }
        }
        service.caches.directory.keep(refreshed, since: generation)
        return found.sorted { ($1.joined, $0.roomID) < ($0.joined, $1.roomID) }
    }

    private func listedRoom(
        _ roomID: RoomID,
        in partition: PartitionID,
        _ known: PublicRoom?
    ) throws -> PublicRoom? {
        let reader = reader(partition)
        guard let row = try reader.room(roomID), let head = try reader.head(row) else { return nil }
        // Spaces can still name an erased room as a child.
        if case .destroyed = decryptor.key(row.keyID) { return nil }
        // A receipt counts as activity but adds no event, so the entry may still be valid.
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
        if entry.hasDetails { return entry }
        let generation = service.caches.directory.generation
        var entry = entry
        guard let rows = try rows(of: entry.roomID) else { return entry }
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
        entry.hasDetails = true
        service.caches.directory.keep([entry], since: generation)
        return entry
    }

    /// Returns the summary of a room for non-members, or nil if the room does not exist or is out
    /// of service.
    func publicSummary(of roomID: RoomID) throws -> PublicRoom? {
        let partition = service.map.partition(of: roomID)
        guard served.contains(partition) else { return nil }
        let known = service.caches.directory.find([roomID])[0]
        return try listedRoom(roomID, in: partition, known).map { try details($0) }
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
