import ArchiveFormat
import MatrixModel
import Primitives

/// The writer of the archive's rooms.
struct Rooms {
    private static let createEvent = """
        (SELECT event_id FROM events c WHERE c.room_id = rooms.room_id AND c.type = 'm.room.create'
            AND c.state_key = '' AND c.rejection_reason IS NULL
            ORDER BY c.topological_ordering LIMIT 1)
        """

    /// A query for the IDs of the rooms that are imported. Synapse has no create event of a remote
    /// room to which local users were only invited.
    static let importable = """
        SELECT room_id FROM rooms
        WHERE \(createEvent) IS NOT NULL AND room_id NOT IN (SELECT room_id FROM blocked_rooms)
        """

    let source: Source
    let accounts: Accounts
    let archive: ArchiveWriter

    /// Throws if a room has a version that Warbler does not support.
    static func checkVersions(in database: any Database) throws {
        try database.forEach("SELECT * FROM rooms WHERE room_id IN (\(importable))") {
            _ = try version(of: $0)
        }
    }

    private static func version(of room: Row) throws -> RoomVersion {
        if let version = RoomVersion(rawValue: room.text("room_version") ?? "1") { return version }
        throw ArchiveFailure(
            "The room \(room["room_id"]) has the unsupported version \(room["room_version"]). "
                + "Block the room with Synapse's admin API, so that the import omits it."
        )
    }

    func write() throws {
        let query = """
            SELECT *, \(Self.createEvent) AS create_id, (
                SELECT min(max_lifetime)
                FROM room_retention p JOIN current_state_events USING (event_id)
                WHERE p.room_id = rooms.room_id) AS max_lifetime
            FROM rooms WHERE room_id IN (\(Self.importable)) ORDER BY room_id
            """
        try source.database.forEach(query, nil, write)
        for (table, subject) in [
            ("rooms", "room_id"), ("events", "event_id"), ("room_aliases", "room_alias"),
            ("receipts_linearized", "user_id"),
        ] {
            let query = """
                SELECT \(subject) FROM \(table)
                WHERE room_id IN (SELECT room_id FROM \(table) EXCEPT \(Self.importable))
                """
            try source.database.forEach(query) { row in
                try archive.addNote(
                    .omitted,
                    "The room is blocked, or exists only on another server.",
                    subject: row[subject]
                )
            }
        }
    }

    /// Synapse's directory lists a published room only if outsiders can enter or read it.
    private func isListable(_ events: EventReader) throws -> Bool {
        func current(_ key: String, in type: String) throws -> String? {
            try events.currentState[StateSlot(type)].map(events.event)?.text(key)
        }
        let rule = try current("join_rule", in: "m.room.join_rules")
        let visibility = try current("history_visibility", in: "m.room.history_visibility")
        return ["public", "knock", "knock_restricted"].contains(rule)
            || visibility == "world_readable"
    }

    /// Returns as many aliases as fit into a record, and reports the others.
    private func aliases(of room: RoomID, creator: UserID) throws -> [JSONValue] {
        var (aliases, bytes) = ([JSONValue](), 0)
        let query = "SELECT * FROM room_aliases WHERE room_id = $1 ORDER BY room_alias"
        try source.database.forEach(query, room.raw) { row in
            let creator = UserID(row["creator"]) ?? creator
            let entry: JSONValue = [
                "alias": row.string("room_alias"), "creator": .string(creator.raw),
            ]
            bytes += entry.serialized().count
            guard bytes > ArchiveRecord.bytesMax / 2 else { return aliases.append(entry) }
            try archive.addNote(
                .omitted,
                "The room has too many aliases.",
                subject: row["room_alias"]
            )
        }
        return aliases
    }

    private func write(_ room: Row) throws {
        let id: RoomID = room.id("room_id")
        let lifetime = try source.configuration.messageLifetime(own: room.integer("max_lifetime"))
        let events = try EventReader(
            source,
            room: id,
            version: Self.version(of: room),
            lifetime: lifetime
        )
        let create = try events.event(room.id("create_id"))
        let aliases = try aliases(of: id, creator: create.sender)
        let isPublished = try room.flag("is_public") && isListable(events)
        if room.flag("is_public"), !isPublished {
            try archive.addNote(
                .changed,
                "The room is not published, because Synapse's directory hides it.",
                subject: id.raw
            )
        }
        try archive.add(
            .room,
            [
                "room_id": .string(id.raw), "version": .string(events.version.rawValue),
                "published": .bool(isPublished), "aliases": .array(aliases),
            ]
        )
        let timeline = try TimelineWriter(
            source,
            events: events,
            creator: create.sender,
            archive: archive
        )
        try Linearizer(source, events: events, timeline: timeline).write(startingWith: create)
        try timeline.writeReceipts(of: accounts.registered)
    }
}
